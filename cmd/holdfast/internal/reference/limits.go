package reference

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/internal/text/yamlfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limit is a limit that users can meet. Its texts are Markdown.
type Limit struct {
	Group string // heading; the limits of a group follow each other
	Name  string
	Value string
	Past  string // what happens past it
}

// Limits returns all limits, with the values of the constants that enforce them.
func Limits() []Limit {
	return slices.Concat(chainLimits(), nodeLimits(), sizeLimits(), poolLimits(), stateLimits(), bodyLimits(),
		portLimits(), relayLimits(), answerLimits(), fileLimits())
}

// limitGroup returns the limits of one group from rows of name, value and consequence.
func limitGroup(group string, rows [][3]string) []Limit {
	out := make([]Limit, len(rows))
	for i, r := range rows {
		out[i] = Limit{group, r[0], r[1], r[2]}
	}
	return out
}

// limitRefusal returns the status and the code of a refusal.
func limitRefusal(code api.Code) string { return fmt.Sprintf("%d %#q", api.Status(code), code) }

func limitBytes(n int) string { return units.FormatInt(n) + " bytes" }

func chainLimits() []Limit {
	invalid, count := limitRefusal(api.Invalid), units.FormatInt
	return limitGroup("Chains", [][3]string{
		{"id of a chain", limitBytes(placement.ChainIDMax), invalid},
		{"copies (`desired`, `max_per_zone`)", count(placement.DesiredMax), invalid},
		{"labels", count(placement.LabelsMax), invalid},
		{"key or value of a label", limitBytes(placement.LabelLengthMax), invalid},
		{"key with a slash", "253 bytes before the slash, and 63 after it", invalid},
		{"conditions in each list of a spec", count(placement.ExpressionsMax), invalid},
		{"resources in `uses`", count(placement.ResourcesMax), invalid},
		{"name of a resource", limitBytes(placement.ResourceNameLengthMax), invalid},
		{"amount of a resource", count(int(placement.AmountMax / placement.AmountOne)), invalid},
		{"`weight`", count(placement.WeightMax), invalid},
		{"measured load", count(placement.LoadMax / 1000), invalid},
		{"`size_bytes`", units.FormatSize(placement.SizeBytesMax), invalid},
		{"a duration in a spec or the configuration", units.FormatDuration(placement.DurationMax), invalid},
		{
			"content (`content_size_max`)", units.FormatSize(placement.DefaultConfig().ContentSizeMax) + " by default",
			limitRefusal(api.TooLarge),
		},
	})
}

func nodeLimits() []Limit {
	const refused = "the agent does not start"
	return limitGroup("Nodes", [][3]string{
		{"id of a node", limitBytes(placement.NodeIDMax), "a longer host name is shortened"},
		{"name of the cluster", limitBytes(limits.ClusterNameBytes), refused},
		{"name of the cluster, with TLS", "63 bytes", refused},
		{"zone, rack, host name as the id", limitBytes(limits.HostNameBytes), refused},
		{"advertised address, with port and any `https://`", limitBytes(limits.AddressBytes), refused},
		{"key or value of a label", limitBytes(placement.LabelLengthMax), refused},
		{"labels", units.FormatInt(placement.LabelsMax), refused},
		{"capabilities, with the measured ones", units.FormatInt(placement.CapabilitiesMax), refused},
		{"resources", units.FormatInt(placement.ResourcesMax), refused},
		{"path of `--service-check`", limitBytes(limits.CheckPathBytes), refused},
		{"`error` or `warning` of an adapter", units.FormatInt(limits.AdapterTextRunes) + " characters", "it is cut"},
		{"id of an adapter's copy", limitBytes(placement.DataIDMax), "the copy is left out"},
		{"nodes of `testcluster`", units.FormatInt(limits.TestNodes), "the test fails"},
		{"nodes of `holdfast dev`", fmt.Sprintf("10 per processor, and %d in all", limits.DevNodes), "it does not start"},
	})
}

// sizeLimits repeats unexported constants of the packages transport, gossip, telemetry and resolve.
func sizeLimits() []Limit {
	const oldest = "the oldest is closed"
	return limitGroup("Large clusters", [][3]string{
		{
			"nodes that join at once",
			"what the leader's link carries: each join sends Raft's whole configuration to every node",
			"joins take longer; [300 nodes need 1.1 GB](../internals/benchmarks.md#hundreds-of-nodes) in all",
		},
		{
			"open files of the leader: about 7 for each node, without clients", "`ulimit -n`",
			"new streams fail, and the log says why",
		},
		{"streams for calls from members, to one node", "16,384", oldest},
		{"streams for calls from nodes that have not joined", "1,024", oldest},
		{"concurrent calls of one kind from one member", "256", "they wait"},
		{"concurrent calls of 32 KiB or more from all members", "256", "they wait"},
		{"unfinished handshakes on the node port", "1,024", oldest},
		{"concurrent full exchanges of gossip with one node", "64", oldest + ", and its node tries again"},
		{"a full exchange of gossip without a gossip key", "8.0 MiB or 16,384 nodes", "it is refused"},
		{"nodes with telemetry", "8,192", "the load of further ones is unknown"},
		{"host names that a node remembers for an outage of DNS", "4,096", "the one used longest ago is forgotten"},
	})
}

func poolLimits() []Limit {
	invalid, count := limitRefusal(api.Invalid), units.FormatInt
	return limitGroup("Pools and workers", [][3]string{
		{"name of a pool", limitBytes(placement.PoolIDMax), invalid},
		{"slots", count(placement.SlotsMax), invalid},
		{"key in a pool on demand", limitBytes(placement.KeyBytesMax), invalid},
		{"cordoned or draining names in a pool", count(placement.HoldsMax), invalid},
		{"name, zone or address of a worker", limitBytes(placement.LabelLengthMax), invalid},
		{"labels of a worker", count(placement.LabelsMax), invalid},
		{"`weight` of a worker", count(placement.WeightMax), invalid},
		{"`error` or `not_ready_why` of a worker", limitBytes(placement.WhyMax), "its middle is cut out"},
		{"`error` in a report that a worker is unreachable", limitBytes(placement.WhyMax), invalid},
		{"body that `Forward` keeps for a retry", units.FormatSize(limits.ForwardBytes), "the request is sent only once"},
	})
}

func stateLimits() []Limit {
	overloaded, count := limitRefusal(api.Overloaded), units.FormatInt
	return limitGroup("The replicated state", [][3]string{
		{
			"[memory](../operate/monitoring.md#memory) (`state_quota`)",
			fmt.Sprintf("1/%d of the smallest server's by default", placement.QuotaShare),
			limitRefusal(api.QuotaExceeded),
		},
		{"memory of a state to restore", "half of the smallest server's, if the quota is enforced", limitRefusal(api.Invalid)},
		{"answers remembered for `request_ttl`", count(fsm.RequestsMax) + " or " + units.FormatSize(fsm.RequestBytesMax), overloaded},
		{"forced moves in the queue", count(fsm.ForcedMax), overloaded},
		{"kept versions of a chain", count(limits.Versions), "the oldest one that would expire is given up"},
		{"sources of pushed scores", count(limits.ScoreSources), limitRefusal(api.Invalid)},
		{"name of a source", limitBytes(placement.NodeIDMax), limitRefusal(api.Invalid)},
		{"`ttl` of a source's scores", units.FormatDuration(placement.DurationMax), limitRefusal(api.Invalid)},
		{"rows of a source's scores", count(limits.ScoreRows), limitRefusal(api.Invalid)},
		{
			"those rows in the log: about 13 bytes each, and each name once",
			"about " + units.FormatSize(fsm.BatchBytesMax), limitRefusal(api.TooLarge),
		},
		{"decisions", count(fsm.HistoryMax), "older ones are only in the history on disk"},
		{"acts", count(fsm.ActsMax) + " or " + units.FormatSize(fsm.ActBytesMax), "older ones are only in the history on disk"},
		{"changes that a watcher may be behind", count(fsm.ChangesMax), "it is told to list again"},
		{"file of a snapshot to restore", units.FormatSize(api.SnapshotBytesMax), limitRefusal(api.TooLarge)},
	})
}

func bodyLimits() []Limit {
	invalid, tooLarge, count := limitRefusal(api.Invalid), limitRefusal(api.TooLarge), units.FormatInt
	return limitGroup("Requests", [][3]string{
		{"headers", units.FormatSize(limits.HeaderBytes), "431"},
		{"JSON body", units.FormatSize(api.BodyBytesMax), tooLarge},
		{"body of a batch", units.FormatSize(api.BatchBodyBytesMax), tooLarge},
		{"body of reports or an ownership request", units.FormatSize(api.ReportsBytesMax), tooLarge},
		{"body of a worker's request", units.FormatSize(limits.SyncBytes), tooLarge},
		{"body of pushed scores or of a plan", units.FormatSize(limits.ScoresBytes), tooLarge},
		{"memory of a body when it is decoded", units.FormatSize(limits.DecodedBytes), tooLarge},
		{"files in `chains:supply`", count(api.SupplyContentsMax), tooLarge},
		{"a file in `chains:supply`", units.FormatSize(api.SupplyBytesMax), tooLarge},
		{"chains in a batch", count(api.BatchChainsMax), invalid},
		{"writes in `chains:writes`", count(api.ChainWritesMax), invalid},
		{"a text of such a write, except its body", count(limits.JoinedBytes) + " bytes", invalid + " for that write"},
		{"entries of a list or object, except in reports and a worker's request", count(limits.JSONEntries), invalid},
		{"levels of nesting", count(limits.JSONDepth), invalid},
		{"reason", limitBytes(api.ReasonBytesMax), invalid},
		{"`for` of a maintenance or a pin", units.FormatDuration(placement.DurationMax), invalid},
		{"`Idempotency-Key`", limitBytes(api.KeyBytesMax), invalid},
		{"`timeout`, `wait`", units.FormatDuration(limits.Wait), invalid},
		{"nodes that a plan adds, drains or weights", count(api.PlanNodesMax) + " each", invalid},
		{"workers in each list of a plan", count(api.PlanNodesMax), invalid},
	})
}

func portLimits() []Limit {
	overloaded, span := limitRefusal(api.Overloaded), units.FormatDuration
	return limitGroup("Each port of a node", [][3]string{
		{"connections", units.FormatInt(limits.Connections) + ", or half of `ulimit -n`", "the longest idle one is closed"},
		{"further connections, for workers", units.FormatInt(limits.Workers) + ", or what `ulimit -n` leaves", "as above"},
		{"requests of workers", "those, and 1/16 of the connections", overloaded},
		{
			"joins a second, after the first " + units.FormatInt(limits.JoinBurst),
			units.FormatInt(limits.JoinsPerSecond) + "; fewer while renewals are late", overloaded,
		},
		{"workers that wait to join", units.FormatInt(limits.WaitingJoins), overloaded},
		{"event streams and blocking reads", "1/2 of the connections", overloaded},
		{"other requests", "1/8 of the connections", overloaded},
		{"uploads and downloads", "1/32 of the connections", overloaded},
		{"metrics, documents and the web page", "1/64 of the connections", overloaded},
		{"bodies in memory", fmt.Sprintf("%s, or 1/%d of the memory", units.FormatSize(limits.BodiesBytes), limits.BodiesShare), overloaded},
		{"bodies being processed, on both ports", "twice that, decoded", "they wait for a third of `timeout`, then " + overloaded},
		{"time for the headers", span(limits.HeaderTimeout), "the connection is closed"},
		{"time for a JSON body", span(limits.BodyTimeout) + ", plus 1s per " + units.FormatSize(limits.BodyRate), limitRefusal(api.Invalid)},
		{"pause within an upload or download", span(limits.Stall), "the transfer is ended"},
	})
}

func relayLimits() []Limit {
	count := units.FormatInt
	window := units.FormatSize(limits.StreamBytes)
	return limitGroup("The proxy and `holdfast run --listen`", [][3]string{
		{"time for the headers", units.FormatDuration(limits.RelayHeaderTimeout), "the connection is closed"},
		{"open streams of one HTTP/2 connection", count(limits.Streams), "the caller waits, or connects again"},
		{"memory for the unread upload of a stream", window, "only that stream waits"},
		{"memory for the unread answer to a gRPC call", window, "only that call waits"},
		{
			"memory for the unread uploads of one connection", units.FormatSize(limits.Streams * limits.StreamBytes),
			"it is the sum of its streams",
		},
		{"keys with gRPC connections of their own to one service", count(limits.KeysApart), "further keys share them"},
		{
			"requests in the proxy without an answer", "[`--memory`](run-and-proxy.md#what-the-caller-gets)",
			"503 for keys that have " + count(limits.ReserveRequests) + " of them",
		},
		{"further such requests, of other keys", fmt.Sprintf("1/%d of `--memory`", limits.ReserveShare), "503"},
	})
}

func answerLimits() []Limit {
	invalid, count := limitRefusal(api.Invalid), units.FormatInt
	return limitGroup("Answers", [][3]string{
		{"objects on a page (`limit`)", count(api.LimitMax), invalid},
		{"specs on a page of chains", units.FormatSize(limits.PageSpecBytes), "the page ends early"},
		{"chains that changed since `at`", count(limits.PastChains), invalid},
		{"intervals of `/v1/activity`", count(limits.ActivityIntervals), invalid},
		{"moves of a plan", count(limits.PlanMoves), "the forecast ends there"},
		{"chains of `chain adopt --dry-run`", count(api.ForecastChainsMax), "no moves are forecast"},
	})
}

func fileLimits() []Limit {
	const refused = "the file is refused"
	return limitGroup("Files", [][3]string{
		{"YAML: settings or scenario, with aliases expanded", units.FormatSize(yamlfile.BytesMax), refused},
		{"YAML: keys and values, with aliases expanded", units.FormatInt(yamlfile.ValuesMax), refused},
		{"YAML: levels of nesting", units.FormatInt(yamlfile.DepthMax), refused},
		{"nodes of a scenario", units.FormatInt(limits.ScenarioNodes), refused},
		{"chains of a scenario", units.FormatInt(limits.ScenarioChains), refused},
		{"duration of a scenario", "ten years", refused},
		{"cells of a scenario's file of loads", units.FormatInt(limits.ScenarioLoadCells), refused},
		{"cells of a table of scores", units.FormatInt(limits.ScoreFileCells), refused},
		{"token file", units.FormatSize(limits.TokenFileBytes), refused},
		{"name of an access token", "64 characters", refused},
		{"list of chains", units.FormatSize(limits.ListBytes), refused},
		{"lines or chains of a list", units.FormatInt(limits.ListChains), refused},
		{"row or JSON of one chain in a list", units.FormatSize(limits.ListLineBytes), refused},
		{"certificate or key file", units.FormatSize(limits.KeyFileBytes), refused},
		{"gossip keys", units.FormatInt(limits.GossipKeys), refused},
	})
}
