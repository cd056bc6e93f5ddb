package rulings

import (
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
)

// Preview returns sentences that say which requests the ruling lands on, and what is sent afterward.
func (s *Selection) Preview() (sentences []string) {
	if s.Ready() == 0 {
		return nil
	}

	sentences = append(sentences, display.Requests(s.Ready())+", such as "+display.Plain(s.ready[0].Action)+".", "By action: "+s.names.String()+".")
	if s.stops > 0 {
		sentences = append(sentences, display.Number(s.stops)+" of them may have reached the service, and would be stopped rather than canceled.")
	}
	if s.Later.Requests > 0 {
		sentences = append(sentences, s.Later.String())
	}
	if n := s.Later.Programs; n > 0 {
		sentences = append(sentences, "The code of "+display.Jobs(n)+" hasn't finished, and may go on to make requests that aren't recorded yet.")
	}
	if s.wrapped > 0 {
		sentences = append(sentences, explain.AwaitCalls(s.wrapped))
	}
	if s.lacking > 0 {
		sentences = append(sentences, willLack(s.lacking))
	}
	return sentences
}
