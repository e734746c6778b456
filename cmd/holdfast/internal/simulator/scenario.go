package simulator

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Scenario says what to simulate. It is written as YAML; unknown and repeated
// keys are refused.
type Scenario struct {
	Name     string   `json:"name"`     // title of the results
	Seed     uint64   `json:"seed"`     // of all random numbers, default 1
	Duration Duration `json:"duration"` // longest virtual time, default 4h; a quiet run ends earlier
	// Tick is the shortest time between two passes of the scheduler. A longer one
	// makes a run faster and coarser. Default 500ms.
	Tick      Duration       `json:"tick"`
	Sample    Duration       `json:"sample"`    // between two samples of the results, default duration/400
	Telemetry Duration       `json:"telemetry"` // between two measurements of a noisy load, default 5s
	Config    map[string]any `json:"config"`    // keys of the replicated configuration, as in /v1/config
	Zones     []string       `json:"zones"`     // for the nodes of groups without a zone, in turn
	Bandwidth Rate           `json:"bandwidth"` // bytes per second that a node pulls with, default 100MB
	Pulls     int            `json:"pulls"`     // concurrent pulls per node, default 2; they share the bandwidth
	// Placement says which nodes hold the chains at the start: "even" (default: all,
	// evenly loaded), "on-first-K" (only the first K nodes, evenly loaded), "random" (each
	// copy on any node) or "scheduled" (where the scheduler puts new chains).
	Placement string       `json:"placement"`
	Nodes     []NodeGroup  `json:"nodes"`
	Chains    []ChainGroup `json:"chains"`
	Events    []Event      `json:"events"`
	Loads     *LoadFile    `json:"loads"` // nil = none

	onFirst  int       // K of on-first-K, else 0
	snapshot *fsm.View // the state at the start; nil = Nodes and Chains describe it
	notes    []string  // what was changed in the snapshot; how the loads were read
}

// NodeGroup describes nodes that are alike. Their ids are the group's name and a
// number from 1.
type NodeGroup struct {
	Name          string            `json:"name"` // default n
	Count         int               `json:"count"`
	Zone          string            `json:"zone"`
	Rack          string            `json:"rack"`
	Racks         []string          `json:"racks"`          // for the nodes of each zone, in turn
	CapacityBytes Amount            `json:"capacity_bytes"` // 0 = unknown
	LoadCapacity  Amount            `json:"load_capacity"`  // 0 = unknown
	Resources     map[string]Amount `json:"resources"`      // capacities of named resources
	Weight        *float64          `json:"weight"`         // 0..1, default 1
	Labels        map[string]string `json:"labels"`
	Load          float64           `json:"load"`      // run queue per core, default 0.5
	Noise         float64           `json:"noise"`     // largest error of a measured load, as a share of it
	Bandwidth     Rate              `json:"bandwidth"` // default the scenario's

	like placement.Node // what its nodes have in common
}

// ChainGroup describes chains that differ only in size and weight. Their ids are
// the group's name and a number from 1.
type ChainGroup struct {
	Name    string        `json:"name"` // default c
	Count   int           `json:"count"`
	Desired int           `json:"desired"` // default 3
	Size    Distribution  `json:"size"`    // bytes of a copy, default fixed 1GiB
	Weight  Distribution  `json:"weight"`  // load of a copy, default fixed 1
	Load    *Distribution `json:"load"`    // as a service measures it; nil = not measured
	Spec    Spec          `json:"spec"`
	Start   *Start        `json:"start"` // nil = as the scenario's placement says

	conditions placement.Spec // those of Spec, in the stored grammar
}

// Start says where the chains of a group are at the start. The lists are used in turn: the first
// item for the first chain, and the first one again after the last.
type Start struct {
	Pick               // the nodes among which the copies are placed
	Holders [][]string `json:"holders"` // the nodes of each chain, instead
	Owners  []string   `json:"owners"`  // the owner of each chain, which also gets a copy
}

// Spec is the other fields of a chain's spec, as in PUT /v1/chains/{id}.
type Spec struct {
	MinReady     int               `json:"min_ready"`
	Labels       map[string]string `json:"labels"`
	Policy       string            `json:"policy"`
	Floor        *float64          `json:"floor"`
	Gap          *float64          `json:"gap"`
	Cooldown     *Duration         `json:"cooldown"`
	RepairDelay  *Duration         `json:"repair_delay"`
	Require      []string          `json:"require"`
	Prefer       []string          `json:"prefer"`
	Spread       string            `json:"spread"`
	MaxPerZone   int               `json:"max_per_zone"`
	AntiAffinity []string          `json:"anti_affinity"`
	Colocate     []string          `json:"colocate"`
	Owned        bool              `json:"owned"`
	Uses         map[string]Amount `json:"uses"`
	Isolate      string            `json:"isolate"`
}

// Distribution says how numbers differ between chains. One field is given.
type Distribution struct {
	Fixed   *Amount  `json:"fixed"`
	Uniform []Amount `json:"uniform"` // smallest and largest
	Zipf    *Zipf    `json:"zipf"`
}

// Zipf gives the k-th largest of the group max / k^s, but at most cap, in random order.
type Zipf struct {
	S   float64 `json:"s"`
	Max Amount  `json:"max"`
	Cap Amount  `json:"cap"` // 0 = none
}

// Event is one change at a time of the run.
type Event struct {
	At           Duration       `json:"at"`
	Name         string         `json:"name"` // in the results, default the kind of change
	Add          *AddNodes      `json:"add"`
	Lose         *Pick          `json:"lose"`   // they crash
	Return       *Pick          `json:"return"` // they start again, with their disks
	Drain        *Drain         `json:"drain"`
	Uncordon     *Pick          `json:"uncordon"`
	Weight       *SetWeight     `json:"weight"`
	Config       map[string]any `json:"config"`
	Noise        *float64       `json:"noise"` // of all nodes from now on; 0 = none
	Put          *ChainGroup    `json:"put"`   // new chains
	Delete       *DeleteChains  `json:"delete"`
	Drift        *Drift         `json:"drift"`         // weights of chains change again and again
	Load         *SetLoad       `json:"load"`          // the measured load of chains changes
	Grow         *Grow          `json:"grow"`          // copies grow in place
	ResumeRepair bool           `json:"resume_repair"` // ends a repair pause
}

// AddNodes starts new, empty nodes.
type AddNodes struct {
	Count int    `json:"count"`
	Like  string `json:"like"` // a group of nodes, default the first, or a node of the snapshot

	group *NodeGroup // of the new nodes
}

// Pick selects the first Count of the nodes that match all other fields.
type Pick struct {
	All   bool     `json:"all"`
	Nodes []string `json:"nodes"`
	Group string   `json:"group"`
	Zone  string   `json:"zone"`
	Rack  string   `json:"rack"`
	Count int      `json:"count"` // 0 = no limit
}

// Drain moves all copies off nodes.
type Drain struct {
	Pick
	AtOnce int    `json:"at_once"` // nodes that drain at a time, 0 = all
	Then   string `json:"then"`    // for an empty node: stay (default), uncordon, or remove
}

// SetWeight changes the operator's weight of nodes.
type SetWeight struct {
	Pick
	Weight float64 `json:"weight"` // 0..1
}

// Drift gives random chains a new weight at regular times: what they weighed when the drift
// began, times a random factor. Halving is as likely as doubling. Of a chain with a measured load,
// that changes instead.
type Drift struct {
	Share  float64   `json:"share"`  // of the chains, 0..1, that change each time
	Factor []float64 `json:"factor"` // smallest and largest
	Every  Duration  `json:"every"`  // default 1m
	For    Duration  `json:"for"`    // default until the end of the run
}

// DeleteChains deletes the first chains of a group.
type DeleteChains struct {
	Group string `json:"group"`
	Count int    `json:"count"` // 0 = all
}

// PickChains selects the first Count of the chains that match all other fields.
type PickChains struct {
	All    bool     `json:"all"`
	Chains []string `json:"chains"`
	Group  string   `json:"group"`
	Prefix string   `json:"prefix"` // of the id
	Count  int      `json:"count"`  // 0 = no limit
}

// SetLoad changes the measured load of chains. One of To and Factor is given.
type SetLoad struct {
	PickChains
	To     *Distribution `json:"to"`
	Factor *float64      `json:"factor"`
}

// Grow changes the real size of chains, but not their specs, to size × Factor + By. Their
// holders report it. A chain with a content keeps the size of that.
type Grow struct {
	PickChains
	Factor float64  `json:"factor"` // default 1
	By     Amount   `json:"by"`
	Every  Duration `json:"every"` // default only once
	For    Duration `json:"for"`   // default until the end of the run
}
