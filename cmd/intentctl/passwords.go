package main

import (
	"strconv"
	"strings"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/ops/display"
)

// This file keeps the passwords in a command line out of error messages.

// hideArguments cuts the passwords out of a message that quotes an argument, such as a URL that was
// meant for --log. That includes the messages of package cobra, and those that quote only a
// part of an argument. The log's address is left to [logFlags.redact], which keeps its host.
func hideArguments(message string, args []string, address string) string {
	for _, arg := range args {
		texts := []string{arg}
		if strings.HasPrefix(arg, "-") {
			_, value, _ := strings.Cut(arg, "=")
			texts = []string{value, strings.TrimLeft(arg, "-")}
		}
		if texts[0] == address {
			continue
		}

		for _, text := range texts {
			quoted := strconv.Quote(display.Trim(text))
			message = hideText(message, display.Trim(text))
			message = hideText(message, quoted[1:len(quoted)-1])
		}
	}
	return message
}

// hideText shortens each copy of text in message, even an incomplete one, as [ids.HideID] does.
func hideText(message, text string) string {
	hidden := ids.HideID(text)
	if hidden == text {
		return message
	}

	kept := strings.TrimSuffix(hidden, "...")
	secret := text[len(kept):]
	anchor := kept[max(0, len(kept)-len("://")):] // The message may omit the text's beginning too.
	before, after, found := strings.Cut(message, anchor)
	if !found {
		return message
	}

	n := 0
	for n < min(len(after), len(secret)) && after[n] == secret[n] {
		n++
	}
	if n > 0 {
		anchor += "..."
	}
	return before + anchor + hideText(after[n:], text)
}
