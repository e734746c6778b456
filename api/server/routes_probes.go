package server

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	"strconv"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/openapi"
	"github.com/holdfast-cluster/holdfast/placement"
)

// addRoutes adds all routes.
func (s *Server) addRoutes() {
	s.addClusterRoutes()
	s.addNodeRoutes()
	s.addDrainRoutes()
	s.addPlanRoutes()
	s.addScoreRoutes()
	s.addRunnerRoutes()
	s.addOwnershipRoute()
	s.addStepsRoute()
	s.addOwnsRoute()
	s.addWorkerRoutes()
	s.addChainRoutes()
	s.addPoolRoutes()
	s.addHistoryRoutes()
	s.addOverviewRoute()
	s.addActivityRoute()
	s.addPage()
	s.addConfigRoutes()
	s.addContentRoutes()
	s.addOperatorRoutes()
	s.plain(route{
		method: http.MethodGet, path: "/v1/events", id: "events", summary: "What happens, as server-sent events",
		long: true, doc: eventsDoc(),
	}, []string{"prefix", "pool", "consistency"}, s.getEvents)
	s.addProbes()
	s.addProfiles()
	s.addDocuments()
}

// addProbes adds the pages for supervisors and monitoring.
func (s *Server) addProbes() {
	s.plain(route{
		method: http.MethodGet, path: "/livez", id: "livez", summary: "The node has not failed",
		doc: probeDoc(),
	}, nil, s.getLive)
	s.plain(route{
		method: http.MethodGet, path: "/readyz", id: "readyz", summary: "The node keeps up with the log; with ?leader=1, a leader is known",
		doc: readyDoc(),
	}, []string{"leader"}, s.getReady)
	metrics := promhttp.HandlerFor(s.cfg.Metrics, promhttp.HandlerOpts{})
	s.plain(route{
		method: http.MethodGet, path: "/metrics", id: "metrics", summary: "Metrics for Prometheus",
		doc: routeDoc{media: openapi.Text},
	}, nil, func(w http.ResponseWriter, r *http.Request) error {
		metrics.ServeHTTP(w, r)
		return nil
	})
}

// nodeFailed is the answer of a node that has failed. It leaves out the cause, which names files,
// because the probes need no token.
func nodeFailed() error {
	return api.NewProblem(api.NotReady, "the node has failed and is stopping; its log says why")
}

func (s *Server) getLive(w http.ResponseWriter, _ *http.Request) error {
	if s.cfg.Leadership.Status().Failed {
		return nodeFailed()
	}
	return text(w, "ok\n")
}

func (s *Server) getReady(w http.ResponseWriter, r *http.Request) error {
	status := s.cfg.Leadership.Status()
	join := s.joinStatus()
	stalled := s.whyStalled()
	leader := r.URL.Query().Get("leader")
	w.Header().Set(api.HeaderKnownLeader, strconv.FormatBool(status.Leader != nil))
	switch {
	case leader != "" && leader != "0" && leader != "1":
		return api.InvalidField("leader", "leader: %.40q is not 0 or 1", leader)
	case status.Failed:
		return nodeFailed()
	case join != nil:
		return notJoined(join)
	case stalled != "":
		return api.NewProblem(api.NotReady, "the node has stalled as the leader: %s", stalled)
	case status.Behind != "":
		return api.NewProblem(api.NotReady, "%s", status.Behind)
	case !status.Ready:
		return api.NewProblem(api.NotReady, "the node is still replaying its log")
	case leader == "1" && status.Leader == nil:
		return api.NewProblem(api.NotReady, "the log is replayed, but no leader is known")
	}
	return text(w, "ok\n")
}

// whyStalled returns the cause of this node's condition [placement.ConditionStalled], or "".
func (s *Server) whyStalled() string {
	if s.cfg.OwnConditions == nil {
		return ""
	}
	for _, c := range s.cfg.OwnConditions() {
		if c.Kind == placement.ConditionStalled {
			return c.Why
		}
	}
	return ""
}

func text(w http.ResponseWriter, s string) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, err := fmt.Fprint(w, s)
	return err //nolint:wrapcheck // the client is gone
}

// addProfiles adds the pages of net/http/pprof. Their parameters are not checked.
func (s *Server) addProfiles() {
	for path, h := range map[string]http.HandlerFunc{
		"/debug/pprof/":        pprof.Index,
		"/debug/pprof/cmdline": pprof.Cmdline,
		"/debug/pprof/profile": pprof.Profile,
		"/debug/pprof/symbol":  pprof.Symbol,
		"/debug/pprof/trace":   pprof.Trace,
	} {
		rt := &route{method: http.MethodGet, path: path, long: true}
		s.routes[rt.pattern()] = rt
		s.mux.HandleFunc(rt.pattern(), h)
	}
}
