package proxy

import (
	"strconv"
	"strings"
	"testing"

	"github.com/intentlog/intentlog/internal/test/passwords"
)

func TestConfigErrorsQuoteNoPassword(t *testing.T) {
	files := []string{`{"token": "t", "targets": {TEXT: {"in_doubt": "x"}}}`, `{"retention": TEXT}`, `{TEXT: 1}`}
	for _, target := range []string{
		`"base": TEXT`, `"in_doubt": TEXT`, `"contract": TEXT`, `"parallel": TEXT`, `"headers": {TEXT: "1"}`, `"body_fields": {TEXT: "1"}`,
		`"contract": {"key_header": TEXT}`, `"contract": {"service_header": TEXT}`, `"contract": {"significant_headers": [TEXT]}`,
		`"contract": {"no_effect": [TEXT]}`, `"contract": {"trust_2xx": [TEXT]}`, `"contract": {"endpoints": [{"patterns": [TEXT]}]}`,
		`"contract": {"key_ttl": TEXT}`, `"contract": {"status_field": "s", "outcomes": {TEXT: TEXT}}`, `"contract": {TEXT: 1}`,
	} {
		files = append(files, `{"token": "t", "targets": {"bank": {`+target+`}}}`)
	}

	for _, text := range passwords.Texts {
		for _, file := range files {
			_, err := parseConfig([]byte(strings.ReplaceAll(file, "TEXT", strconv.Quote(text))))
			passwords.CheckError(t, err, file)
		}
	}
}
