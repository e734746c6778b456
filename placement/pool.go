package placement

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/ident"
)

// PoolsLevel is the feature level that adds pools and workers (docs/internals/rules.md#workers).
const PoolsLevel = feature.Pools

// Refusals about pools.
const (
	UnknownPool    Code = "unknown-pool"
	UnknownSession Code = "unknown-session"
	NoWorker       Code = "no-worker"
	PoolFull       Code = "pool-full"
)

// PoolID is the name of a pool: like [ChainID], with at most [PoolIDMax] characters.
type PoolID string

// Limits of a pool.
const (
	PoolIDMax   = 40 // short enough that a worker's POOL:ID fits within NodeIDMax
	SlotsMax    = 250_000
	KeyBytesMax = 512
)

// ParsePoolID checks and returns the name of a pool.
func ParsePoolID(s string) (PoolID, error) {
	if err := ident.Check("pool name", s, PoolIDMax); err != nil {
		return "", err
	}
	return PoolID(s), nil
}

// Silence says what the workers of a pool do when no server answers.
type Silence string

// Values of [Silence]. With SilenceContinue, a worker that is cut off from the servers keeps running its
// chains, so a chain may have two owners at once.
const (
	SilenceStop     Silence = "stop"
	SilenceContinue Silence = "continue"
)

// Pool is a group of workers that run one service, and their chains. The chains have no copies, and any worker
// of the pool may own any of them. A Pool is immutable.
type Pool struct {
	ID        PoolID
	Slots     int  // the fixed number of chains to which keys are hashed; 0 = keys are not hashed to slots
	OnDemand  bool // each key gets a chain at its first use
	OnSilence Silence
	ChainsMax int           // 0 = no limit
	Settings  *PoolSettings // nil = the defaults; see [Pool.Policy]; since feature level 12

	Generation Generation // last change of the fields above
	Created    Time
	Deleted    bool // the pool is deleted, but its name stays taken until its last chain is released
	Brake      Brake

	// The following fields are set from feature level 12 on.
	Starting bool     // the pool waits for WorkersMin workers before its first grant; set again if all leave
	Holds    *Holds   // nil = none
	Crashes  *Crashes // nil = none

	Losses *Losses // nil = none; since feature level 13
}

// Brake limits how many chains each remaining worker gets after many workers of a pool have stopped
// responding, so that the survivors are not overloaded (docs/internals/rules.md#w12).
type Brake struct {
	Until     Time // Never = it is not engaged
	ChainsMax int  // the most chains that one worker may own while the brake is engaged
}

// BrakeTime is how long a [Brake] lasts. It is also the window in which lost workers are counted to engage
// the brake.
const BrakeTime = time.Minute

// Engaged reports whether the brake applies at time now.
func (b Brake) Engaged(now Time) bool { return now < b.Until }

// ChainOf returns the id of the chain that a key maps to (docs/internals/rules.md#w9). In a pool with
// OnDemand, that chain may not exist yet.
func (p *Pool) ChainOf(key string) (ChainID, error) {
	switch {
	case p.Slots == 0 && !p.OnDemand:
		return "", fmt.Errorf("pool %s has neither slots nor chains on demand, so it maps no keys to chains", p.ID)
	case key == "":
		return "", fmt.Errorf("key: it is empty; give 1 to %d bytes", KeyBytesMax)
	case p.Slots > 0:
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(key))                          // it never fails
		return p.Slot(int(hash.Sum64() % uint64(p.Slots))), nil //nolint:gosec // it is below Slots
	case len(key) > KeyBytesMax:
		return "", fmt.Errorf("key: it has %d bytes, at most %d are allowed", len(key), KeyBytesMax)
	case !utf8.ValidString(key):
		return "", fmt.Errorf("key: %.40q is not UTF-8", key)
	}
	sum := sha256.Sum256([]byte(key))
	return ChainID(string(p.ID) + "-" + hex.EncodeToString(sum[:16])), nil
}

// Slot returns the chain of slot i.
func (p *Pool) Slot(i int) ChainID { return ChainID(string(p.ID) + "-" + strconv.Itoa(i)) }

// Pool returns the pool, which may be deleted, or nil.
func (v *View) Pool(id PoolID) *Pool {
	if v.Pools == nil {
		return nil
	}
	p, _ := v.Pools.Get(id)
	return p
}

// PoolMembers holds the chains and workers of a pool.
type PoolMembers struct {
	Chains   ChainSet
	Workers  Table[Incarnation, struct{}]
	Troubled Table[Incarnation, struct{}] // the workers with a condition or a hold
}

// MembersOf returns the chains and workers of a pool. They are empty if there is no such pool.
func (v *View) MembersOf(id PoolID) PoolMembers {
	if v.Members != nil {
		if m, ok := v.Members.Get(id); ok {
			return m
		}
	}
	none := TableOf(map[Incarnation]struct{}(nil))
	return PoolMembers{TableOf(map[ChainID]struct{}(nil)), none, none}
}

// VacantIn returns the chains of a pool that have no owner. They are not among OwnedOn("").
func (v *View) VacantIn(id PoolID) ChainSet { return v.OwnedOn(NodeID(id) + ":") }
