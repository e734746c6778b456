package adapter

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config describes the machine of an adapter.
type Config struct {
	Node     placement.NodeID
	Dir      string // absolute; it has a directory for each copy
	Host     string // the IP address at which the servers listen
	Settings string // absolute path of the operator's settings for every server; "" = none
	// Env looks up a variable of the environment.
	Env    func(name string) (value string, ok bool)
	Logger *slog.Logger
	// Grace returns for how long a server that has missed a deadline is still spared, because the adapter was
	// paused itself. Usually that is 0.
	Grace func() time.Duration
}

// Database returns the server of the copy in a directory, which exists. It starts nothing.
type Database func(dir string) Server

// Server controls the database server of one copy. Calls are serial.
type Server interface {
	// Do carries out a step with the role sealed, replica or primary, as [holder.Adapter] describes.
	// The deadline of ctx is that of the step; ctx also ends when a newer step replaces it. The caller
	// adds the free space of the volume, unless the state has it. After an error, only Health counts.
	Do(ctx context.Context, s holder.Step) (holder.CopyState, error)
	// Stop locks clients out, and ends the server and all background work, so that data and position
	// stay. After an error, as when ctx ends first, they may still run; an adapter that is ending then
	// calls Kill. Stop does nothing if nothing runs. Do may follow.
	Stop(ctx context.Context) error
	// Kill ends the server and all background work at once.
	Kill()
}

// Password returns the password of a replica's login. Every machine with the secret derives the same.
func Password(secret, user string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(user))
	return hex.EncodeToString(mac.Sum(nil))
}
