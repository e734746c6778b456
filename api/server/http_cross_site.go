package server

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// crossSite refuses requests that a web page of another site makes a browser send. A browser
// can reach ports that others cannot, such as those on its own loopback address.
func (s *Server) crossSite(x *exchange) *api.Problem {
	if fromPeer(x.r) {
		return nil
	}
	if p := s.checkHost(x.r); p != nil {
		return p
	}
	r := x.r
	if strings.HasPrefix(x.route.path, "/debug/") { // check it like a write: profiles are expensive
		r = &http.Request{Method: http.MethodPost, Host: r.Host, Header: r.Header, URL: r.URL}
	}
	origin := r.Header.Get("Origin")
	// Browsers send no Sec-Fetch-Site to an http:// address. Then Origin is compared with Host,
	// which a proxy may have replaced.
	_, host, _ := strings.Cut(origin, "://")
	undecided := host != "" && r.Header.Get("Sec-Fetch-Site") == ""
	if new(http.CrossOriginProtection).Check(r) == nil || s.isMember(origin) || undecided && s.isAlias(origin) {
		return nil
	}
	advice := "use the command line, or open the address directly"
	if undecided {
		advice = fmt.Sprintf("if that is your proxy, start the node with --http-host %s", hostArgument(host))
	}
	return api.NewProblem(api.CrossSite, "the request came from a web page of %.200s; only pages served by a node of the cluster may send requests: %s",
		cmp.Or(origin, "another site"), advice)
}

// hostArgument returns a host that a request has named, as the value of --http-host. One that is too
// long for DNS becomes a placeholder, so that the answer stays short.
func hostArgument(host string) string {
	const hostMax = 253 + len(":65535")
	if len(host) > hostMax {
		return "HOST"
	}
	return shell.Word(host)
}

// isAlias reports whether origin has the host and port of one of [Config.Aliases].
func (s *Server) isAlias(origin string) bool {
	return slices.ContainsFunc(s.cfg.Aliases, func(alias string) bool {
		return strings.EqualFold(origin, originOf(alias)) || strings.EqualFold(origin, originOf("https://"+alias))
	})
}

// hostName returns the name in "name" or "name:port", without a final dot.
func hostName(host string) string { return strings.TrimSuffix((&url.URL{Host: host}).Hostname(), ".") }

// checkHost refuses unknown host names if no token is required. Otherwise a web page could make
// its own host name resolve to this node (DNS rebinding), and its browser would treat the node
// as part of that site.
func (s *Server) checkHost(r *http.Request) *api.Problem {
	if s.cfg.Authenticate != nil {
		return nil // such a page has no token
	}
	if r.Host == "" {
		return nil // a health check in HTTP/1.0; browsers always name the host
	}
	host := hostName(r.Host)
	if _, err := netip.ParseAddr(host); err == nil || strings.EqualFold(host, "localhost") {
		return nil
	}
	named := func(name string) bool { return strings.EqualFold(host, hostName(name)) }
	if slices.ContainsFunc(s.cfg.Hosts, named) || slices.ContainsFunc(s.cfg.Aliases, named) {
		return nil
	}
	p := api.NewProblem(api.CrossSite, "%.200q is not a known name of this node: use its IP address, "+
		"start it with --http-host %s, "+
		"or allow every name by requiring tokens with --auth-file", host, hostArgument(host))
	p.Field = "Host"
	return p
}

// isMember reports whether a node of the cluster has this origin. A node at 127.0.0.1 also has that
// of localhost.
func (s *Server) isMember(origin string) bool {
	found, loopback := false, strings.Replace(origin, "://localhost:", "://127.0.0.1:", 1)
	if origin != "" {
		s.cfg.State.View().Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
			own := originOf(n.Addresses.HTTP)
			found = n.State != placement.NodeLeft && n.Addresses.HTTP != "" && (strings.EqualFold(origin, own) || loopback == own)
			return !found
		})
	}
	return found
}

// originOf returns the origin that browsers send for an API address.
func originOf(address string) string {
	if host, secure := strings.CutPrefix(address, "https://"); secure {
		return "https://" + strings.TrimSuffix(host, ":443")
	}
	return "http://" + strings.TrimSuffix(address, ":80")
}
