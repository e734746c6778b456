package api

// Outcomes of a plan for a database, an owned chain or a pool. One that goes on has none.
const (
	ServiceStops    = "stops"    // until nodes or workers return, or an operator acts
	ServiceWaits    = "waits"    // until something recovers that is faulty or away now
	ServiceUnknown  = "unknown"  // the forecast cannot tell
	ServiceRepair   = "repair"   // it works again once a new copy is made
	ServiceFailover = "failover" // it works again after about one lease
)

// PlanService says what would still work after the change of a plan.
type PlanService struct {
	Voters      int        `json:"voters"`
	VotersLeft  int        `json:"voters_left"`   // alive, not lost, and not behind the leader
	WhyNoQuorum NullString `json:"why_no_quorum"` // null: the cluster would still commit

	Databases PlanOutcomes `json:"databases"` // databases: whether they take writes
	Owned     PlanOutcomes `json:"owned"`     // the other chains that nodes own: whether they have an owner
	Pools     PlanOutcomes `json:"pools"`     // whether all their chains have an owner

	Assumed []string `json:"assumed"` // what the forecast could not know
}

// PlanOutcomes counts databases, owned chains or pools by outcome. The others go on, apart from
// planned hand-overs.
type PlanOutcomes struct {
	Total    int           `json:"total"`
	Stops    int           `json:"stops"`    // until nodes or workers return, or an operator acts
	Waits    int           `json:"waits"`    // until something recovers that is faulty or away now
	Unknown  int           `json:"unknown"`  // the forecast cannot tell
	Repair   int           `json:"repair"`   // they work again once a new copy is made
	Failover int           `json:"failover"` // they work again after about one lease
	First    []PlanOutcome `json:"first"`    // the first 100 of each outcome, by id
}

// PlanOutcome is a chain or a pool whose service would be interrupted.
type PlanOutcome struct {
	ID      string `json:"id"`
	Outcome string `json:"outcome"` // stops, waits, unknown, repair, failover
	Why     string `json:"why"`
}
