// Package limits has the limits that users can meet and that no public package exports, so that the
// code that enforces one and the page that states it use the same constant. Most limits of the replicated
// state are in packages placement and fsm.
package limits

import "time"

// Limits of the replicated state. Apply depends on them, so a change needs a new feature level.
const (
	ScoreRows    = 10_000 // of one table of pushed scores
	ScoreSources = 32
	ScoreTTLMin  = time.Second // the longest is placement.DurationMax
	LostWorkers  = 32          // of each list in a placement.Losses
	Versions     = 16          // that are kept of one chain
)

// Limits of connections and requests.
const (
	Connections   = 8192 // of a port
	HeaderBytes   = 64 << 10
	HeaderTimeout = 10 * time.Second
	BodyTimeout   = 15 * time.Second
	BodyRate      = 256 << 10 // bytes of a body for which BodyTimeout grows by a second
	Stall         = 30 * time.Second
	Wait          = 10 * time.Minute // of ?timeout= and ?wait=
)

// JoinedBytes limits each text but the body of a joined write.
const JoinedBytes = 4 << 10

// AdapterTextRunes limits an error or a warning of an adapter.
const AdapterTextRunes = 300

// ForwardBytes limits the body that package route keeps, so that it can send a request again.
const ForwardBytes = 1 << 20

// Limits of workers at one server.
const (
	Workers        = 50_000 // connections, in addition to those of the port
	WaitingJoins   = 1024
	JoinBurst      = 128
	JoinsPerSecond = 200      // after those of the burst, while renewals are on time
	SyncBytes      = 24 << 20 // of a request: 100,000 releases with the longest ids
)

// Limits of `holdfast proxy` and `holdfast run --listen`.
const (
	// Streams is for one HTTP/2 connection. Its window has room for those of all streams, and must stay below 2 GiB.
	Streams     = 16_000
	StreamBytes = 128 << 10 // that a stream may have sent and that are not passed on yet
	KeysApart   = 1024      // keys whose gRPC calls to one service have connections of their own
	// ReserveShare is the part of the proxy's memory that it may use in addition, for keys with at most
	// ReserveRequests requests that wait for an answer.
	ReserveShare    = 16
	ReserveRequests = 16

	RelayHeaderTimeout = 30 * time.Second
)

// Limits of JSON bodies.
const (
	BodiesBytes  = 256 << 20 // of all bodies that one port has in memory
	BodiesShare  = 16        // they also get at most this part of the node's memory
	JSONDepth    = 32        // a chain, as returned by GET, has six levels
	JSONEntries  = 10_000    // of one list or object, such as the chains of a batch
	DecodedBytes = 192 << 20 // estimated memory of one decoded body
	ScoresBytes  = 4 << 20   // of a body with pushed scores: 10,000 rows with the longest ids
)

// Limits of a scenario of the simulator.
const (
	ScenarioNodes     = 20_000
	ScenarioChains    = 5_000_000
	ScenarioLoadCells = 10_000_000 // of its file of loads
)

// Limits of answers.
const (
	PageSpecBytes     = 4 << 20 // memory of the specs after which a page of chains ends
	PastChains        = 100_000 // that have changed since ?at=
	ActivityIntervals = 1000
	PlanMoves         = 1_000_000
)

// Limits of a list of chains.
const (
	ListBytes     = 256 << 20
	ListChains    = 4_000_000 // and lines
	ListLineBytes = 1 << 20   // of a row, or of the JSON of one chain
)

// Limits of flags and files.
const (
	ClusterNameBytes = 128
	HostNameBytes    = 253
	AddressBytes     = 255             // what a handshake can carry
	CheckPathBytes   = 200             // of --service-check
	ScoreFileCells   = 100 * ScoreRows // leaves room for columns that are left out
	TokenFileBytes   = 1 << 20
	KeyFileBytes     = 1 << 20
	GossipKeys       = 16
	DevNodes         = 99
	TestNodes        = 2000 // of package testcluster
)
