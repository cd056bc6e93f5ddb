package explain

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

func TestEveryReasonHasWords(t *testing.T) {
	source, err := os.ReadFile("../../../receipt/reason.go")
	require.NoError(t, err)
	declared := regexp.MustCompile(`Reason = "(\w+)"`).FindAllStringSubmatch(string(source), -1)
	require.NotEmpty(t, declared)
	for _, m := range declared {
		reason := receipt.Reason(m[1])
		isRecorded := reason != receipt.ReasonPaused
		require.Equal(t, isRecorded, holdWording[reason].title+rejections[reason] != "", reason)
	}
	title, _ := DescribeHold("of_a_later\nversion", "bank", false)
	require.Contains(t, title, `does not know: of_a_later\nversion`)
}

// Operators can't change the program, so the console and intentctl don't name its Go options.
func TestTextsNameNoGoOptions(t *testing.T) {
	option := regexp.MustCompile(`\b(Target|Options|Contract|HTTP|Worker|Intent|Job)\.[A-Z]\w+|\b(OnOutcome|OnHold|FindTarget|InDoubt)\b`)
	templateAction := regexp.MustCompile(`(?s)\{\{.*?\}\}`)

	for _, glob := range []string{"../*/*.go", "../webui/html/*.html", "../../../cmd/intentctl/*.go"} {
		files, err := filepath.Glob(glob)
		require.NoError(t, err)
		require.NotEmpty(t, files)

		for _, file := range files {
			source, err := os.ReadFile(file)
			require.NoError(t, err)
			switch {
			case strings.HasSuffix(file, ".html"):
				require.Empty(t, option.FindString(templateAction.ReplaceAllString(string(source), "")), file)
			case !strings.HasSuffix(file, "_test.go"):
				require.Empty(t, option.FindString(stringLiterals(source)), file)
			}
		}
	}
}

// stringLiterals returns the string literals of a Go file, one on each line.
func stringLiterals(source []byte) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)

	var literals []string
	for {
		switch _, kind, text := s.Scan(); kind {
		case token.EOF:
			return strings.Join(literals, "\n")
		case token.STRING:
			literals = append(literals, text)
		}
	}
}
