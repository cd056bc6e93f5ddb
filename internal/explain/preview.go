package explain

// This file has what a dry run and the console's form say about a batch, before it is decided.

// Preview returns sentences that say which requests the ruling lands on, and what is sent afterward.
func (s *Selection) Preview() (sentences []string) {
	if s.Ready() == 0 {
		return nil
	}

	sentences = append(sentences, Requests(s.Ready())+", such as "+Plain(s.ready[0].Action)+".", "By action: "+s.names.String()+".")
	if s.stops > 0 {
		sentences = append(sentences, Number(s.stops)+" of them may have reached the service, and would be stopped rather than canceled.")
	}
	if s.Later.Requests > 0 {
		sentences = append(sentences, s.Later.String())
	}
	if n := s.Later.programs; n > 0 {
		sentences = append(sentences, "The code of "+Jobs(n)+" hasn't finished, and may go on to make requests that aren't recorded yet.")
	}
	return sentences
}
