package kit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// SplitLabels returns the KEY=VALUE words that the values of a chain's --label stand for. A value is
// split at its commas only if each part is a label, so note=a,b is one. Quotes protect a comma.
func SplitLabels(values []string) []string {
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

// LabelWord formats a label so that [SplitLabels] reads it back.
func LabelWord(key, value string) string {
	if strings.Contains(value, ",") {
		value = `"` + value + `"`
	}
	return key + "=" + value
}

// ParseResources parses NAME=AMOUNT words with unique names.
func ParseResources(words []string) (map[string]float64, error) {
	m := map[string]float64{}
	for _, word := range words {
		name, text, ok := strings.Cut(word, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not NAME=AMOUNT, such as cpu=2", word)
		}
		number, err := units.ParseAmount(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		amount, err := placement.AmountOf(number)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if _, twice := m[name]; twice {
			return nil, fmt.Errorf("%s is given twice", name)
		}
		m[name] = amount.Float()
	}
	_, err := placement.ResourcesOf(m)
	return m, err
}

// ParseLabels parses KEY=VALUE words with unique keys.
func ParseLabels(words []string) (map[string]string, error) {
	m := map[string]string{}
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("%q is not KEY=VALUE", word)
		}
		if _, twice := m[key]; twice {
			return nil, fmt.Errorf("%s is given twice", key)
		}
		m[key] = value
	}
	return m, nil
}
