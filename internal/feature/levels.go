package feature

// The level from which a cluster has each feature.
const (
	Base = 1 // every build supports it

	Adoption      = 2 // copies that the state does not list are judged by their origin, and can be adopted
	IfEmpty       = 2 // a deletion can require that the chain has no data
	EmptyReady    = 2 // the state tells which nodes store content, and are ready without any
	SmallCopies   = 2 // copies of small contents have limits of their own
	FailedPulls   = 2 // a node's record lists the chains that it failed to pull
	MoveChecks    = 2 // a constraint move is refused if its source satisfies the chain
	VictimBackoff = 2 // the victim of an evict-first move that is called off gets the copy back last
	Standbys      = 2 // servers that do not vote get fewer heartbeats
	LocalRunner   = 2 // a node does not forward the requests of its runner
	Uploads       = 2 // an upload names its lineage, and can ask for holders

	Maintenance   = 3 // maintenance is a planned absence
	Control       = 3 // operators cancel moves, and retry and pin chains
	Audit         = 3 // the state records what operators do
	Drains        = 3 // a drain has a record, and rules of its own for moves
	RepairReserve = 3 // a part of the budget of moves is kept for repairs
	AnnouncedRole = 3 // every node shows its role

	Owners = 4 // chains can have owners, and nodes leases
	Loads  = 4 // the state has the measured loads of chains

	SharedFile = 5 // small contents share a file that older builds do not read; the log is unchanged

	Versions = 6 // the state keeps versions of a chain besides its current content

	Goals = 7 // racks, isolation, named resources and load capacities

	Conditions = 8 // the conditions of nodes, and nodes that must not vote

	Quota = 9 // a quota for the state, and label keys with a prefix

	Pools = 10 // pools and workers

	Replication = 11 // chains with acks

	Channels     = 12 // conditions name a broken channel between nodes
	Continuing   = 12 // a chain with acks can serve without the leader
	KeptData     = 12 // the data of a chain with acks is kept after a deletion or an operator's grant
	KeptHolds    = 12 // a restore leaves holds in force
	NoSpace      = 12 // a report can say that a node is out of space
	Outages      = 12 // the history has the periods without a leader
	PoolSettings = 12 // pools have settings and remember crashes; workers have sizes and conditions
	RestoreChain = 12 // an operation restores a single chain
	ReturnBan    = 12 // the length of the return ban can be set
	RoleChange   = 12 // a node's kept versions end with its role
	Stretch      = 12 // leases are longer while the servers are at their limit

	Steady = 13 // slow load averages, reliefs of nodes in poor health, moves that wait for their turn, pushed scores

	Unsaved = 14 // the copy of an owner that has not yielded cleanly is kept when it leaves its chain
	Unheard = 14 // no expiry or purge erases a content that nobody has seen; chains follow the role of a node
	Paced   = 14 // evict_share; evictions name the score that caused them; tables of scores remember lost rows
	Late    = 14 // a late report of a kept copy is ignored
	Told    = 14 // the history has the first leader, and the audit has transfers of leadership

	GiveWay  = 15 // a copy that is kept after a crash gives way to a move that has no other target
	Reverted = 15 // an inventory does not forget a deleted content that a revert is taking over
	Ceilings = 15 // grants notice data that went back in time, or is from another cluster
	Unproven = 15 // a content beside an adopted upload does not expire
	LateCopy = 15 // the grace of a replaced content begins when its first copy is listed
	OnlyVote = 15 // the successor of the only voter demotes it; the log is unchanged

	SameTable = 15 // a flow knows whether the scores that caused it have changed

	Abandoned = 15 // a first copy that was called off is not adopted beside another one
	LateList  = 15 // a late inventory does not bring back the record of an adopted copy
	Relisted  = 15 // a node lists its copies again if other content cancels its adoption
	Revived   = 15 // using a deleted database's data again undoes that deletion
	Unadopted = 15 // an undelete or restore takes the orphans that its chain had not finished adopting
	Discarded = 15 // a chain does not go forward to a copy that its node is deleting, or has deleted
	Retasked  = 15 // a move ends if its dropping node adopts other data of the chain

	ForeignDrop  = 15 // a search for a version ends the drop of a copy that has become foreign
	MajorityZone = 15 // the state says which zone had most of the votes before a voter stopped
	ForeignNodes = 15 // every change of a foreign or doubted copy updates its chain's list of such nodes
	Resurfaced   = 15 // a search for a version accepts a foreign copy of the lost content
	GivenUp      = 15 // a runner's copy is doubted if it returns after its data was given up
	LastVersions = 15 // the versions of a chain do not expire while no node has its content

	Latest = 15 // the highest level in this table
)
