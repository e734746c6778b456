package main

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// splitLabels returns the KEY=VALUE words that the values of a chain's --label stand for. A value is
// split at its commas only if each part is a label, so note=a,b is one. Quotes protect a comma.
func splitLabels(values []string) []string {
	var words []string
	for _, text := range values {
		parts := splitUnquoted(text)
		if slices.ContainsFunc(parts, isNoLabel) || len(parts) == 1 && strings.HasSuffix(text, ",") {
			words = append(words, text)
			continue
		}
		for _, part := range parts {
			key, value, _ := strings.Cut(part, "=")
			if strings.Contains(value, ",") && value[0] == '"' && value[len(value)-1] == '"' {
				value = value[1 : len(value)-1]
			}
			words = append(words, key+"="+value)
		}
	}
	return words
}

// splitUnquoted splits text at the commas outside quotes, and drops the blanks after them.
func splitUnquoted(text string) []string {
	var parts []string
	start, inside := 0, false
	for i, r := range text {
		if inside = inside != (r == '"'); r == ',' && !inside {
			parts, start = append(parts, strings.TrimLeft(text[start:i], " ")), i+1
		}
	}
	if start < len(text) || start == 0 {
		parts = append(parts, strings.TrimLeft(text[start:], " "))
	}
	return parts
}

func isNoLabel(word string) bool {
	key, _, ok := strings.Cut(word, "=")
	return !ok || placement.Labels{{Key: key}}.Check() != nil
}

// labelWord formats a label so that [splitLabels] reads it back.
func labelWord(key, value string) string {
	if strings.Contains(value, ",") {
		value = `"` + value + `"`
	}
	return key + "=" + value
}
