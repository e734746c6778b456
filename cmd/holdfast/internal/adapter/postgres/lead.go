package postgres

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lowerMax is how long a new primary may take to shut down for lower limits. Then it is killed, and recovers.
const lowerMax = 5 * time.Second

var errPaused = errors.New("the postmaster is paused")

//go:embed settle.sql
var settleSQL string

// promote makes the copy lead, if it has the position of its grant. The token is its first write
// (docs/internals/rules.md#r3).
func (c *controller) promote(ctx context.Context, step holder.Step) error {
	s := c.server
	at, err := c.seal(ctx)
	if err != nil || at == nil {
		return err
	}
	state, err := c.report(holder.RoleSealed, at)
	if err != nil {
		return err
	}
	if step.From != nil && (state.Position == nil || *at != *step.From) {
		return nil
	}
	s.useReserve()
	if state.Position != nil {
		if err := replaceFile(s.file(promotingFile), "", true); err != nil {
			return err
		}
	}
	c.promoted = true
	s.sealed = false
	if err := s.endRecovery(ctx, at.Offset); err != nil {
		return err
	}
	s.signed, err = signHistory(s.data, step.Token)
	if err != nil {
		return err
	}
	if err := removeDurably(filepath.Join(s.data, garbledFile)); err != nil { // an operator has granted the chain
		return err
	}
	if err := s.writeToken(ctx, step.Token); err != nil {
		return err
	}
	if err := removeDurably(s.file(promotingFile)); err != nil {
		return err
	}
	if err := s.lowerLimits(ctx); err != nil {
		return err
	}
	c.leads = step.Token
	c.settled = false
	s.prober.reset()
	s.prober.began = time.Time{} // the first probe learns which libraries this machine has
	return nil
}

func (s *server) writeToken(ctx context.Context, token placement.Token) error {
	return s.exec(ctx, fmt.Sprintf("DELETE FROM holdfast.token; INSERT INTO holdfast.token VALUES (%d)", token))
}

// lowerLimits restarts a new primary that has higher limits than the operator has set. This is the only start as
// a primary: it belongs to the promotion, and nobody has been let in yet.
func (s *server) lowerLimits(ctx context.Context) error {
	if s.limits == s.machine.settings.limits {
		return nil
	}
	s.stop(ctx, lowerMax)
	s.limits = s.machine.settings.limits
	if err := s.launch(links{}); err != nil {
		return err
	}
	return s.untilItAnswers(ctx)
}

// primaryLinks returns whom a primary talks to after a step.
func primaryLinks(step holder.Step) links {
	var logins []string
	for _, node := range step.Attach {
		logins = append(logins, loginOf(step, node))
	}
	slices.Sort(logins)
	return links{replicas: strings.Join(logins, " "), acks: step.Acks, alone: step.Acks == 0, clients: step.Serve}
}

// lead carries out a step of a copy that leads under the step's token.
func (c *controller) lead(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	s := c.server
	if s.isPaused() {
		return holder.CopyState{}, errPaused
	}
	if err := s.keepHistory(); err != nil {
		return holder.CopyState{}, err
	}
	if !c.settled {
		c.settle(ctx)
	}
	if err := c.auditPrimary(ctx); err != nil {
		return holder.CopyState{}, err
	}
	if wanted := primaryLinks(step); !s.hasLinks(wanted) {
		if err := s.createLogins(ctx, strings.Fields(wanted.replicas)); err != nil {
			return holder.CopyState{}, err
		}
		if err := s.link(ctx, wanted); err != nil {
			return holder.CopyState{}, err
		}
	}
	confirmed, err := s.confirmed(ctx, step)
	if err != nil {
		return holder.CopyState{}, err
	}
	at, err := s.position(ctx)
	if err != nil {
		return holder.CopyState{}, err
	}
	s.retainWAL(ctx, strings.Fields(s.links.replicas), at.Offset)
	s.survey(ctx)
	return holder.CopyState{Role: holder.RolePrimary, Position: at, Confirmed: confirmed}, nil
}

// confirmed returns what each attached replica has on its disk.
func (s *server) confirmed(ctx context.Context, step holder.Step) (map[placement.NodeID]uint64, error) {
	rows, err := s.query(ctx, `SELECT usename, max(flush_lsn) - '0/0' FROM pg_stat_replication
		WHERE application_name = usename AND flush_lsn > '0/0' GROUP BY 1`)
	if err != nil {
		return nil, err
	}
	confirmed := map[placement.NodeID]uint64{}
	for _, node := range step.Attach {
		login := loginOf(step, node)
		if i := slices.IndexFunc(rows, func(r row) bool { return r[0] == login }); i >= 0 {
			confirmed[node] = rows[i].number(1)
		}
	}
	return confirmed, nil
}

// settle does what follows a promotion, and must never make it fail. A prepared transaction can hold locks for
// ever, so each step tries again.
func (c *controller) settle(ctx context.Context) {
	err := c.server.exec(ctx, settleSQL+retireLogins(c.leads))
	if err == nil {
		err = c.server.setPassword(ctx, c.leads)
	}
	if err == nil {
		err = c.server.exec(ctx, resetEmptyLists)
	}
	c.settled = err == nil
	if err != nil {
		c.warnings.condition("cannot update the logins, and tries again: " + err.Error())
	}
}
