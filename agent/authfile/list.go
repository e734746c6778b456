package authfile

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"regexp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// sizeMax limits the size of the file, in bytes.
const sizeMax = limits.TokenFileBytes

// Entry is a token in the file.
type Entry struct {
	Name   string   `json:"name"`   // actor recorded for requests with this token
	SHA256 string   `json:"sha256"` // of the token, in hexadecimal
	Role   api.Role `json:"role"`
	Pool   string   `json:"pool,omitempty"` // only with the role worker
}

// List is the immutable content of a token file.
type List struct {
	callers []server.Caller
	sums    [][sha256.Size]byte // at the same index as its caller
}

// nameForm excludes colons, which are used in the actor names of nodes.
var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

// Parse parses the content of a file. An error names the invalid entry.
func Parse(text []byte) (*List, error) {
	if len(text) > sizeMax {
		return nil, fmt.Errorf("the file has more than %d bytes, which is the limit of a token file", sizeMax)
	}
	var entries []Entry
	file, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	if err := file.Decode(&entries); err != nil {
		return nil, fmt.Errorf("not a list of name, sha256 and role: %w", err)
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("no tokens: nobody could use the API")
	}
	l := new(List)
	callers := map[string]server.Caller{}
	seen := map[[sha256.Size]byte]bool{sha256.Sum256(nil): true}
	for i, e := range entries {
		where := fmt.Sprintf("line %d: entry %d", file.Items[i].Line, i+1)
		sum, err := e.check()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", where, err)
		}
		caller := server.Caller{Name: e.Name, Role: e.Role, Pool: placement.PoolID(e.Pool)}
		if before, ok := callers[e.Name]; ok && before.Role != e.Role {
			return nil, fmt.Errorf("%s: %s is %s here and %s above: a name has one role", where, e.Name, e.Role, before.Role)
		} else if ok && before != caller {
			return nil, fmt.Errorf("%s: %s is for pool %s here and %s above: a name has one pool", where, e.Name, e.Pool, before.Pool)
		}
		if seen[sum] {
			return nil, fmt.Errorf("%s: the sha256 of %s is that of the empty token or of an earlier entry", where, e.Name)
		}
		callers[e.Name], seen[sum] = caller, true
		l.callers, l.sums = append(l.callers, caller), append(l.sums, sum)
	}
	return l, nil
}

func (e *Entry) check() (sum [sha256.Size]byte, err error) {
	switch {
	case !nameForm.MatchString(e.Name):
		return sum, fmt.Errorf("name: %.80q is not 1 to 64 letters, digits and . _ @ -, starting with a letter or digit", e.Name)
	case e.Name == "scheduler" || e.Name == "anonymous":
		return sum, fmt.Errorf("name: %q is reserved: choose another", e.Name)
	case e.Role == api.RoleWorker && e.Pool == "":
		return sum, fmt.Errorf("pool: %s has the role worker, which needs the name of its pool", e.Name)
	case e.Role == api.RoleWorker:
		if _, err := placement.ParsePoolID(e.Pool); err != nil {
			return sum, fmt.Errorf("pool: %w", err)
		}
	case !e.Role.Covers(api.RoleRead):
		return sum, fmt.Errorf("role: %.40q of %s is not read, operate, admin or worker", e.Role, e.Name)
	case e.Pool != "":
		return sum, fmt.Errorf("pool: %s has the role %s, but only the role worker is limited to a pool", e.Name, e.Role)
	}
	decoded, err := hex.DecodeString(e.SHA256)
	if err != nil || copy(sum[:], decoded) != len(sum) || len(decoded) != len(sum) {
		// Do not log the value: it may be the token itself.
		return sum, fmt.Errorf("sha256: that of %s is not 64 hexadecimal digits: give the SHA-256 of the token, not the token", e.Name)
	}
	return sum, nil
}

// Find returns the owner and role of a token. It takes the same time for every token, to
// prevent timing attacks.
func (l *List) Find(token string) (server.Caller, bool) {
	sum := sha256.Sum256([]byte(token))
	at := -1
	for i := range l.sums {
		at = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(l.sums[i][:], sum[:]), i, at)
	}
	if at < 0 {
		return server.Caller{}, false
	}
	return l.callers[at], true
}

// NewToken returns a random token and its entry. The caller must add the entry to the
// file.
func NewToken(name string, role api.Role) (token string, e Entry, err error) {
	return NewTokenFor(Entry{Name: name, Role: role})
}

// NewTokenFor is like [NewToken], and takes name, role and pool from an entry.
func NewTokenFor(e Entry) (token string, _ Entry, err error) {
	token = "hf_" + rand.Text()
	sum := sha256.Sum256([]byte(token))
	e.SHA256 = hex.EncodeToString(sum[:])
	_, err = e.check()
	return token, e, err
}
