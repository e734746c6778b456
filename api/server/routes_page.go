package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// pageNodesMax is the largest cluster whose overview is a part of the page.
const pageNodesMax = 40

// addPage adds the web page and its files.
func (s *Server) addPage() {
	add := func(path string, h http.HandlerFunc) {
		rt := &route{method: http.MethodGet, path: path}
		s.routes[rt.pattern()] = rt
		s.mux.HandleFunc(rt.pattern(), h)
	}
	add("/{$}", func(w http.ResponseWriter, r *http.Request) { redirect(w, r, "/ui/") })
	add("/ui/", func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/ui/")
		if name == "" {
			s.getPage(w, r)
		} else if !s.page.File(w, r, name) {
			s.writeProblem(w, api.NewProblem(api.NotFound, "%.200q does not exist", r.URL.Path))
		}
	})
}

// getPage serves the page. Unless tokens are required, it has the overview in it, so that it can
// say how the cluster is before it sends another request.
func (s *Server) getPage(w http.ResponseWriter, r *http.Request) {
	v, data := s.cfg.State.View(), ""
	if s.cfg.Authenticate == nil && s.checkHost(r) == nil && v.Nodes.Len() <= pageNodesMax {
		text, err := json.Marshal(s.overview(r.Context(), v))
		if err != nil {
			s.cfg.OnError(fmt.Errorf("encode the overview: %w", err))
		}
		data = string(text)
	}
	w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src data:; "+
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; connect-src 'self'"+s.voterOrigins())
	s.page.Index(w, r, data)
}

// voterOrigins returns the origins of the voters, each after a space. The page may go on with them.
func (s *Server) voterOrigins() string {
	v, all := s.cfg.State.View(), strings.Builder{}
	for _, id := range s.cfg.Leadership.Status().Voters {
		if n := v.Node(id); n != nil && n.State != placement.NodeLeft && n.Addresses.HTTP != "" {
			if origin := originOf(n.Addresses.HTTP); !strings.ContainsAny(origin, " ;,'") {
				all.WriteString(" " + origin)
			}
		}
	}
	return all.String()
}
