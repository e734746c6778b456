package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/text/ident"
)

// Limits of the two parts of a key such as app.kubernetes.io/name, as in Kubernetes.
const (
	keyPrefixMax = 253
	keyNameMax   = 63
)

// checkKey checks the key of a label, capability or expression: a name, which may follow a DNS
// name and a slash. The state has keys with a prefix only from [QuotaLevel] on.
func checkKey(what, key string) error {
	prefix, name, found := strings.Cut(key, "/")
	if !found {
		return ident.Check(what, key, LabelLengthMax)
	}
	if len(prefix) > keyPrefixMax {
		return fmt.Errorf("%s %.20q… has a prefix of %d characters: at most %d are allowed", what, key, len(prefix), keyPrefixMax)
	}
	for part := range strings.SplitSeq(prefix, ".") {
		if part == "" || strings.Trim(part, "-") != part || strings.Trim(part, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
			return fmt.Errorf("%s %.80q: the part before the slash must be a DNS name in lower case, such as example.com", what, key)
		}
	}
	if err := ident.Check("name", name, keyNameMax); err != nil {
		return fmt.Errorf("%s %.80q: after the slash, the %w", what, key, err)
	}
	return nil
}

// PrefixedKey returns the first key of the form prefix/name in the spec's labels and expressions, or "".
// Such keys need the feature level [QuotaLevel].
func (s *Spec) PrefixedKey() string {
	if i := slices.IndexFunc(s.Labels, func(l Label) bool { return strings.Contains(l.Key, "/") }); i >= 0 {
		return s.Labels[i].Key
	}
	for _, list := range [][]string{s.Require, s.Prefer, s.Near, s.AntiAffinity, s.Colocate} {
		for _, expr := range list {
			if key, _, _ := splitExpression(expr); strings.Contains(key, "/") {
				return key
			}
		}
	}
	return ""
}
