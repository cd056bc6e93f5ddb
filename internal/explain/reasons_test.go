package explain

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

func TestEveryReasonHasWords(t *testing.T) {
	source, err := os.ReadFile("../../receipt/reason.go")
	require.NoError(t, err)
	declared := regexp.MustCompile(`Reason = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, declared)
	for _, m := range declared {
		reason := receipt.Reason(m[1])
		require.NotEmpty(t, holdWording[reason].title+rejections[reason].text, reason)
	}
	title, _ := describeHold("of_a_later\nversion", "bank", false)
	require.Contains(t, title, `does not know: of_a_later\nversion`)
}
