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
	opSetMajorityZone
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

// handledBy returns the entry of the operations table for a handler, whose argument determines the type of
// the body.
func handledBy[T any, B interface {
	*T
	Body
}](apply func(*tx, B) Result) operation {
	return operation{
		newBody: func() Body { return B(new(T)) },
		apply:   func(t *tx, b Body) Result { return apply(t, b.(B)) }, //nolint:errcheck,forcetypeassert // the kind determines the type
	}
}

// operations maps each kind of operation, of any feature level, to its handler. A test build that is one
// level ahead has one more operation; see nextLevelOperation.
var operations = [...]operation{ //nolint:gochecknoglobals // never changes; a function would build it for each operation
	opGenesis:          handledBy((*tx).initCluster),
	opAnnounce:         handledBy((*tx).registerProcess),
	opObserve:          handledBy((*tx).recordLiveness),
	opMarkCopiesLost:   handledBy((*tx).markCopiesLost),
	opLeave:            handledBy((*tx).markNodeLeft),
	opRemoveNode:       handledBy((*tx).removeNode),
	opSetEligibility:   handledBy((*tx).setEligibility),
	opSetWeight:        handledBy((*tx).setWeight),
	opPutChain:         handledBy((*tx).putSpec),
	opRestoreChain:     handledBy((*tx).restoreChain),
	opPutChains:        handledBy((*tx).putSpecs),
	opDeleteChain:      handledBy((*tx).deleteChain),
	opReport:           handledBy((*tx).applyReport),
	opDecide:           handledBy((*tx).applyDecision),
	opPutConfig:        handledBy((*tx).putConfig),
	opSetFreeze:        handledBy((*tx).setFreeze),
	opThaw:             handledBy((*tx).thaw),
	opResumeRepair:     handledBy((*tx).resumeRepair),
	opForce:            handledBy((*tx).queueForcedMove),
	opCommitContent:    handledBy((*tx).commitContent),
	opRaiseLevel:       handledBy((*tx).raiseLevel),
	opReleaseGuard:     handledBy((*tx).releaseGuard),
	opPurgeOrphan:      handledBy((*tx).purgeOrphan),
	opSetHeartbeat:     handledBy((*tx).setHeartbeat),
	opAwaitContent:     handledBy((*tx).awaitContent),
	opCancelMove:       handledBy((*tx).cancelMove),
	opRetryChain:       handledBy((*tx).retryChain),
	opPinChain:         handledBy((*tx).pinChain),
	opStartMaintenance: handledBy((*tx).startMaintenance),
	opEndMaintenance:   handledBy((*tx).endMaintenance),
	opElected:          handledBy((*tx).recordElection),
	opGrantOwners:      handledBy((*tx).grantOwners),
	opHandOver:         handledBy((*tx).handOver),
	opReleaseOwners:    handledBy((*tx).releaseOwners),
	opExpireLease:      handledBy((*tx).expireLease),
	opSettleLeases:     handledBy((*tx).settleLeases),
	opSetLoads:         handledBy((*tx).setLoads),
	opUndeleteChain:    handledBy((*tx).undeleteChain),
	opRevertChain:      handledBy((*tx).revertChain),
	opPurgeVersions:    handledBy((*tx).purgeVersions),
	opPurgeChain:       handledBy((*tx).purgeChain),
	opReplaceContent:   handledBy((*tx).replaceContent),
	opApplyPlan:        handledBy((*tx).applyPlan),
	opSetCondition:     handledBy((*tx).setCondition),
	opPutPool:          handledBy((*tx).putPool),
	opDeletePool:       handledBy((*tx).deletePool),
	opJoinPool:         handledBy((*tx).joinPool),
	opStopWorker:       handledBy((*tx).stopWorker),
	opGrantChains:      handledBy((*tx).grantChains),
	opReleaseChains:    handledBy((*tx).releaseChains),
	opRevokeChains:     handledBy((*tx).revokeChains),
	opFreeChains:       handledBy((*tx).freeChains),
	opUseKeys:          handledBy((*tx).useKeys),
	opSetBrake:         handledBy((*tx).setBrake),
	opResumePools:      handledBy((*tx).resumePools),
	opGrantPrimary:     handledBy((*tx).grantPrimary),
	opChangeMembers:    handledBy((*tx).changeMembers),
	opRecordOutage:     handledBy((*tx).recordOutage),

	opResizeWorker:         handledBy((*tx).resizeWorker),
	opSetWorkerCondition:   handledBy((*tx).setWorkerCondition),
	opSetWorkerEligibility: handledBy((*tx).setWorkerEligibility),
	opEvictWorker:          handledBy((*tx).evictWorker),
	opRegrantChains:        handledBy((*tx).regrantChains),
	opRecordCrash:          handledBy((*tx).recordCrash),
	opEvictChain:           handledBy((*tx).evictChain),
	opStretchLeases:        handledBy((*tx).stretchLeases),
	opSetAverages:          handledBy((*tx).setAverages),
	opPutScores:            handledBy((*tx).putScores),
	opRenewScores:          handledBy((*tx).renewScores),
	opClearScores:          handledBy((*tx).clearScores),
	opSetLosses:            handledBy((*tx).setLosses),
	opSetMajorityZone:      handledBy((*tx).setMajorityZone),
}

// operationOf returns the operation of that kind. It returns false if this build does not
// know it.
func operationOf(k opKind) (operation, bool) {
	if k == 0 || int(k) >= len(operations) {
		return nextLevelOperation(k)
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
