package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/holdfast-cluster/holdfast/holder"
)

// tryServing fails if an empty server serves with the defaults, but not with the operator's settings. Redis checks
// some only when it starts, and accepts a maxmemory that leaves no room for a key. Any other failure, such as a full
// disk, must not keep the copies from being sealed.
func (m *machine) tryServing(ctx context.Context) error {
	if len(m.settings.lines) == 0 {
		return nil
	}
	failure := m.serveOnce(ctx)
	if failure == nil {
		return nil
	}
	plain := *m
	plain.settings = settings{maxClients: defaultMaxClients}
	if err := plain.serveOnce(ctx); err != nil {
		m.Logger.Warn("cannot try the settings on a server", "error", errors.Join(failure, err))
		return nil
	}
	return fmt.Errorf("%s: redis-server cannot serve with these settings: %w", m.Settings, failure)
}

// serveOnce promotes a server in a temporary directory, and writes a key. It lets no client in.
func (m *machine) serveOnce(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "holdfast-trial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s := &server{machine: m, dir: dir}
	defer s.Kill()
	step := holder.Step{Role: holder.RolePrimary, Token: 1, Promote: true}
	_, err = s.Do(ctx, step)
	if err != nil { // another program may have taken the port
		s.Kill()
		_, err = s.Do(ctx, step)
	}
	if err == nil {
		err = s.link.tell(ctx, words("SET trial 1"))
	}
	switch {
	case replyBegins(err, "OOM"):
		return fmt.Errorf("an empty server already exceeds maxmemory; without a unit such as mb, it is in bytes: %w", err)
	case err != nil && s.process != nil && strings.Contains(s.process.logged(), "output buffer limits"):
		return fmt.Errorf("client-output-buffer-limit leaves no room for an answer: %w", err)
	}
	return err
}
