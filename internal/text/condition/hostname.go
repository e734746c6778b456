package condition

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
)

var hostForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// NodeID returns the id of a node with a name. A host name that is too long for an id becomes its
// start and a hash of the whole, in lower case. Data directories have such ids, so the rule must stay.
func NodeID(name string) string {
	if len(name) <= placement.NodeIDMax || len(strings.TrimSuffix(name, ".")) > limits.HostNameBytes || !hostForm.MatchString(name) {
		return name
	}
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	if len(name) <= placement.NodeIDMax {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%.51s-%x", name, sum[:6])
}
