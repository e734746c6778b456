package api

// Severities of a [Finding], the worst first.
const (
	SeverityCritical = "critical" // something cannot be read, written or trusted now
	SeverityWarning  = "warning"  // a fault that the cluster tolerates so far
	SeverityNotice   = "notice"   // no fault, but the cluster does not do all that it usually does
)

// Finding is something unusual about the cluster. Programs should rely on its kind, severity, nodes and
// chain; the texts are whole sentences for people, and may change.
type Finding struct {
	Kind     string     `json:"kind"` // see docs/reference/findings.md; later versions may add some
	Severity string     `json:"severity"`
	Title    string     `json:"title"`  // what is the case, in one short sentence
	Cause    string     `json:"cause"`  // why
	Advice   NullString `json:"advice"` // what to do, mostly a command; null: wait
	Nodes    []string   `json:"nodes"`  // all that it concerns
	Chain    NullString `json:"chain"`  // one of the chains that it concerns

	Pool NullString `json:"pool,omitempty" required:"false"` // that it concerns
}

// Summary is what the page and holdfast top say about the cluster, beside its findings.
type Summary struct {
	Headline Statement `json:"headline"` // the worst finding, or that all is well
	Safe     Statement `json:"safe"`     // whether the data is safe
	Stop     Statement `json:"stop"`     // whether a machine may be stopped
	Doing    Statement `json:"doing"`    // what the cluster is doing
}

// Statement is a short sentence, and those that explain it.
type Statement struct {
	Severity NullString `json:"severity"` // as in [Finding]; null: nothing is wrong
	Title    string     `json:"title"`
	Detail   string     `json:"detail"`
}
