package redis

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Users of a server, besides those of replicas.
const (
	adapterUser = "adapter"
	clientUser  = "default"
	backupUser  = "backup"
)

// secrets are those of the machine. Each list has the present one, and during a rotation the previous one.
type secrets struct {
	clients  []string // passwords; "" = none is needed
	replicas []string // from which their passwords are derived
	backup   string   // "" = there is no such user
}

// replicaUser returns a name that holds for one replica, chain and token.
func replicaUser(step holder.Step, node placement.NodeID) string {
	return fmt.Sprintf("%s/%s/%d", node, step.ID, step.Token)
}

// logins has the ACL rules of each user, except for the adapter.
type logins map[string][]string

// closed returns the logins of a server that lets neither clients nor replicas in.
func (m *machine) closed() logins {
	l := logins{clientUser: append(m.settings.rights(), "off")}
	if m.secrets.backup != "" { // without REPLCONF, it can confirm no offset, so WAIT never counts it
		l[backupUser] = []string{"on", ">" + m.secrets.backup, "+sync"}
	}
	return l
}

// leading returns the logins of a primary. WAIT counts every replica, so only the attached ones get one.
func (m *machine) leading(step holder.Step) logins {
	l := m.closed()
	for _, node := range step.Attach {
		user := replicaUser(step, node)
		l[user] = []string{"on", "+psync", "+replconf"}
		for _, secret := range m.secrets.replicas {
			l[user] = append(l[user], ">"+adapter.Password(secret, user))
		}
	}
	if !step.Serve {
		return l
	}
	l[clientUser] = append(m.settings.rights(), "on")
	for _, password := range m.secrets.clients {
		rule := ">" + password
		if password == "" {
			rule = "nopass"
		}
		l[clientUser] = append(l[clientUser], rule)
	}
	return l
}

// grant is a login that the adapter has set.
type grant struct {
	rules  []string
	listed string // its line in ACL LIST; "" = the server has not answered
}

// admit leaves a server only these logins. To delete one closes its connections.
func (s *server) admit(ctx context.Context, want logins) error {
	listed, err := s.listUsers(ctx)
	if err != nil {
		return err
	}
	var changes []command
	for user := range listed {
		if user == adapterUser || want[user] != nil {
			continue
		}
		if _, own := s.granted[user]; !own {
			s.warn("the user %.40q was deleted: the adapter could not lock it out", user)
		}
		changes = append(changes, words("ACL DELUSER", user))
	}
	for user, rules := range want {
		last := s.granted[user]
		altered := last.listed != "" && last.listed != listed[user]
		if last.listed != "" && !altered && slices.Equal(last.rules, rules) {
			continue
		}
		changes = append(changes, words("ACL SETUSER", slices.Concat([]string{user, "reset"}, rules)...))
		if altered {
			s.warn("a change of the user %s was undone", user)
			changes = append(changes, words("CLIENT KILL USER", user))
		}
		s.granted[user] = grant{}
	}
	if len(changes) == 0 {
		return nil
	}
	for user := range s.granted {
		s.granted[user] = grant{} // until the server has answered
	}
	if err := s.link.tell(ctx, changes...); err != nil {
		return err
	}
	listed, err = s.listUsers(ctx)
	if err != nil {
		return err
	}
	clear(s.granted)
	for user, rules := range want {
		s.granted[user] = grant{rules: rules, listed: listed[user]}
	}
	return nil
}

// listUsers returns the line of each user.
func (s *server) listUsers(ctx context.Context) (map[string]string, error) {
	replies, err := s.link.ask(ctx, words("ACL LIST"))
	if err != nil {
		return nil, err
	}
	users := map[string]string{}
	for _, line := range texts(replies[0]) {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "user "), " ")
		users[name] = line
	}
	return users, nil
}
