package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/adapter"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// plainAddress matches what needs no quotes in a conninfo, and in the file around it.
var plainAddress = regexp.MustCompile(`^[\w.:\[\]-]+$`)

// primary is what a replica knows of the server that it is to follow.
type primary struct {
	host, port     string
	user, password string

	major   int
	history history
	oldest  uint64 // the LSN at which its WAL begins
}

// conninfo is for tools, which get the password in their environment.
func (p *primary) conninfo() string {
	return fmt.Sprintf("host=%s port=%s user=%s dbname=postgres sslmode=disable", p.host, p.port, p.user)
}

// source is for the stream of WAL. Only its application name counts towards acks.
func (p *primary) source() string {
	return fmt.Sprintf("%s password=%s application_name=%s", p.conninfo(), p.password, p.user)
}

func (p *primary) config() (*pgconn.Config, error) {
	return sessionConfig("tcp", net.JoinHostPort(p.host, p.port), p.user, p.password)
}

// askPrimary reads the primary's history, as soon as that has attached this copy. The login exists only under the
// step's token, so no other server answers.
func (c *controller) askPrimary(ctx context.Context, step holder.Step) (*primary, error) {
	host, port, err := net.SplitHostPort(step.Primary)
	if err != nil || !plainAddress.MatchString(step.Primary) {
		return nil, fmt.Errorf("the primary's address %q is not host:port", step.Primary)
	}
	p := &primary{host: host, port: port, user: loginOf(step, c.machine.Node)}
	for began := time.Now(); ; {
		conn, err := p.logIn(ctx, c.machine.secrets)
		if err == nil {
			err = p.read(ctx, conn)
			hangUp(conn)
			return p, err
		}
		if hasCode(err, codeWrongPassword) {
			c.warnings.condition("the primary refuses the login: POSTGRES_SECRET differs between the machines")
		}
		if err := sleep.For(ctx, 20*time.Millisecond+min(500*time.Millisecond, time.Since(began)/10)); err != nil {
			return nil, err
		}
	}
}

// logIn opens a session with the first secret that fits. As a WAL sender, it does not compete with clients for
// max_connections.
func (p *primary) logIn(ctx context.Context, secrets []string) (conn *pgconn.PgConn, err error) {
	for _, secret := range secrets {
		p.password = adapter.Password(secret, p.user)
		var cfg *pgconn.Config
		cfg, err = p.config()
		if err != nil {
			return nil, err
		}
		cfg.RuntimeParams["replication"] = "database"
		conn, err = connect(ctx, cfg)
		if !hasCode(err, codeWrongPassword) {
			break
		}
	}
	return conn, err
}

func (p *primary) read(ctx context.Context, conn *pgconn.PgConn) error {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	rows, err := execute(ctx, conn, `SELECT
		convert_from(pg_read_binary_file('pg_wal/' || max(f) FILTER (WHERE f LIKE '%.history')), 'UTF8'),
		min(substr(f, 9)) FILTER (WHERE f ~ '^[0-9A-F]{24}$'),
		pg_size_bytes(current_setting('wal_segment_size')),
		current_setting('server_version_num')::int / 10000
		FROM pg_ls_dir('pg_wal', false, false) f`)
	if err != nil {
		return fmt.Errorf("cannot ask the primary for its history: %w", err)
	}
	if len(rows) != 1 {
		return errors.New("the primary has not told its history")
	}
	r := rows[0]
	var high, low uint64
	if _, err := fmt.Sscanf(r[1], "%8X%8X", &high, &low); err != nil {
		return fmt.Errorf("the primary's oldest WAL segment is %q: %w", r[1], err)
	}
	p.history = history(r[0])
	p.oldest = high<<32 | low*r.number(2)
	p.major = int(r.number(3))
	return nil
}

// checkpoint makes the primary's control file name its new timeline. Like pg_rewind, it needs one of
// max_connections.
func (p *primary) checkpoint(ctx context.Context) error {
	cfg, err := p.config()
	if err != nil {
		return err
	}
	conn, err := connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	_, err = execute(ctx, conn, "CHECKPOINT")
	return err
}
