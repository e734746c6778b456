package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// opKind is the number of an operation in the log. Numbers are never reused.
type opKind uint8

const (
	opGenesis opKind = iota + 1
	opAnnounce
	opObserve
	opMarkCopiesLost
	opLeave
	opRemoveNode
	opSetEligibility
	opSetWeight
	opPutChain
	opPutChains
	opDeleteChain
	opReport
	opDecide
	opPutConfig
	opSetFreeze
	opThaw
	opResumeRepair
	opForce
	opCommitContent
	opRaiseLevel
	opReleaseGuard
	opPurgeOrphan
	opSetHeartbeat
	opAwaitContent
	opCancelMove
	opRetryChain
	opPinChain
	opStartMaintenance
	opEndMaintenance
	opElected
	opGrantOwners
	opHandOver
	opReleaseOwners
	opExpireLease
	opSettleLeases
	opSetLoads
	opUndeleteChain
	opRevertChain
	opPurgeVersions
	opPurgeChain
	opReplaceContent
	opApplyPlan
	opSetCondition
	opPutPool
	opDeletePool
	opJoinPool
	opStopWorker
	opGrantChains
	opReleaseChains
	opRevokeChains
	opFreeChains
	opUseKeys
	opSetBrake
	opResumePools
	opGrantPrimary
	opChangeMembers
	opRestoreChain
	opRecordOutage
	opResizeWorker
	opSetWorkerCondition
	opSetWorkerEligibility
	opEvictWorker
	opRegrantChains
	opRecordCrash
	opEvictChain
	opStretchLeases
	opSetAverages
	opPutScores
	opRenewScores
	opClearScores
	opSetLosses
)

func (*Genesis) kind() opKind          { return opGenesis }
func (*Announce) kind() opKind         { return opAnnounce }
func (*Observe) kind() opKind          { return opObserve }
func (*MarkCopiesLost) kind() opKind   { return opMarkCopiesLost }
func (*Leave) kind() opKind            { return opLeave }
func (*RemoveNode) kind() opKind       { return opRemoveNode }
func (*SetEligibility) kind() opKind   { return opSetEligibility }
func (*SetWeight) kind() opKind        { return opSetWeight }
func (*PutChain) kind() opKind         { return opPutChain }
func (*PutChains) kind() opKind        { return opPutChains }
func (*DeleteChain) kind() opKind      { return opDeleteChain }
func (*Report) kind() opKind           { return opReport }
func (*Decide) kind() opKind           { return opDecide }
func (*PutConfig) kind() opKind        { return opPutConfig }
func (*SetFreeze) kind() opKind        { return opSetFreeze }
func (*Thaw) kind() opKind             { return opThaw }
func (*ResumeRepair) kind() opKind     { return opResumeRepair }
func (*Force) kind() opKind            { return opForce }
func (*CommitContent) kind() opKind    { return opCommitContent }
func (*RaiseLevel) kind() opKind       { return opRaiseLevel }
func (*ReleaseGuard) kind() opKind     { return opReleaseGuard }
func (*PurgeOrphan) kind() opKind      { return opPurgeOrphan }
func (*SetHeartbeat) kind() opKind     { return opSetHeartbeat }
func (*AwaitContent) kind() opKind     { return opAwaitContent }
func (*StartMaintenance) kind() opKind { return opStartMaintenance }
func (*EndMaintenance) kind() opKind   { return opEndMaintenance }
func (*Elected) kind() opKind          { return opElected }

// operation says how one kind of operation is decoded and applied.
type operation struct {
	newBody func() Body // returns an empty body to decode into
	apply   func(*tx, Body) Result
}

// applied returns the operation that apply implements.
func applied[T any, B interface {
	*T
	Body
}](apply func(*tx, B) Result) operation {
	return operation{
		newBody: func() Body { return B(new(T)) },
		apply:   func(t *tx, b Body) Result { return apply(t, b.(B)) }, //nolint:errcheck,forcetypeassert // the kind determines the type
	}
}

// operations has one entry per kind, for all feature levels. newestOperation has the one
// that only a test build one level ahead knows.
var operations = [...]operation{ //nolint:gochecknoglobals // never changes; a function would build it for each operation
	opGenesis:          applied((*tx).genesis),
	opAnnounce:         applied((*tx).announce),
	opObserve:          applied((*tx).observe),
	opMarkCopiesLost:   applied((*tx).markCopiesLost),
	opLeave:            applied((*tx).leave),
	opRemoveNode:       applied((*tx).removeNode),
	opSetEligibility:   applied((*tx).setEligibility),
	opSetWeight:        applied((*tx).setWeight),
	opPutChain:         applied((*tx).putSpec),
	opRestoreChain:     applied((*tx).restoreChain),
	opPutChains:        applied((*tx).putSpecs),
	opDeleteChain:      applied((*tx).deleteChain),
	opReport:           applied((*tx).report),
	opDecide:           applied((*tx).decide),
	opPutConfig:        applied((*tx).putConfig),
	opSetFreeze:        applied((*tx).setFreeze),
	opThaw:             applied((*tx).thaw),
	opResumeRepair:     applied((*tx).resumeRepair),
	opForce:            applied((*tx).force),
	opCommitContent:    applied((*tx).commitContent),
	opRaiseLevel:       applied((*tx).raiseLevel),
	opReleaseGuard:     applied((*tx).releaseGuard),
	opPurgeOrphan:      applied((*tx).purgeOrphan),
	opSetHeartbeat:     applied((*tx).setHeartbeat),
	opAwaitContent:     applied((*tx).awaitContent),
	opCancelMove:       applied((*tx).cancelMove),
	opRetryChain:       applied((*tx).retryChain),
	opPinChain:         applied((*tx).pinChain),
	opStartMaintenance: applied((*tx).startMaintenance),
	opEndMaintenance:   applied((*tx).endMaintenance),
	opElected:          applied((*tx).elected),
	opGrantOwners:      applied((*tx).grantOwners),
	opHandOver:         applied((*tx).handOver),
	opReleaseOwners:    applied((*tx).releaseOwners),
	opExpireLease:      applied((*tx).expireLease),
	opSettleLeases:     applied((*tx).settleLeases),
	opSetLoads:         applied((*tx).setLoads),
	opUndeleteChain:    applied((*tx).undeleteChain),
	opRevertChain:      applied((*tx).revertChain),
	opPurgeVersions:    applied((*tx).purgeVersions),
	opPurgeChain:       applied((*tx).purgeChain),
	opReplaceContent:   applied((*tx).replaceContent),
	opApplyPlan:        applied((*tx).applyPlan),
	opSetCondition:     applied((*tx).setCondition),
	opPutPool:          applied((*tx).putPool),
	opDeletePool:       applied((*tx).deletePool),
	opJoinPool:         applied((*tx).joinPool),
	opStopWorker:       applied((*tx).stopWorker),
	opGrantChains:      applied((*tx).grantChains),
	opReleaseChains:    applied((*tx).releaseChains),
	opRevokeChains:     applied((*tx).revokeChains),
	opFreeChains:       applied((*tx).freeChains),
	opUseKeys:          applied((*tx).useKeys),
	opSetBrake:         applied((*tx).setBrake),
	opResumePools:      applied((*tx).resumePools),
	opGrantPrimary:     applied((*tx).grantPrimary),
	opChangeMembers:    applied((*tx).changeMembers),
	opRecordOutage:     applied((*tx).recordOutage),

	opResizeWorker:         applied((*tx).resizeWorker),
	opSetWorkerCondition:   applied((*tx).setWorkerCondition),
	opSetWorkerEligibility: applied((*tx).setWorkerEligibility),
	opEvictWorker:          applied((*tx).evictWorker),
	opRegrantChains:        applied((*tx).regrantChains),
	opRecordCrash:          applied((*tx).recordCrash),
	opEvictChain:           applied((*tx).evictChain),
	opStretchLeases:        applied((*tx).stretchLeases),
	opSetAverages:          applied((*tx).setAverages),
	opPutScores:            applied((*tx).putScores),
	opRenewScores:          applied((*tx).renewScores),
	opClearScores:          applied((*tx).clearScores),
	opSetLosses:            applied((*tx).setLosses),
}

// operationOf returns the operation of that kind. It returns false if this build does not
// know it.
func operationOf(k opKind) (operation, bool) {
	if k == 0 || int(k) >= len(operations) {
		return newestOperation(k)
	}
	return operations[k], true
}

// newBody returns an empty body of that kind to decode into, or nil if this build does not
// know the kind.
func newBody(k opKind) Body {
	if op, known := operationOf(k); known {
		return op.newBody()
	}
	return nil
}

// NewDecide returns the operation for a decision.
func NewDecide(d placement.Decision) *Decide { return &Decide{Decision: decisionToRecord(d)} }

// NewPutChain returns the operation that gives a chain a spec.
func NewPutChain(id placement.ChainID, s placement.Spec) *PutChain {
	return &PutChain{Chain: id, Spec: specToRecord(s)}
}

// NewPutConfig returns the operation that sets a configuration.
func NewPutConfig(c placement.Config) *PutConfig { return &PutConfig{Config: configRecord(c)} }
