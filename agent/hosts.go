package agent

import (
	"net"
	"regexp"
	"strconv"
)

// hosts returns the hosts at which the API port can be reached.
func (c Config) hosts() []string {
	var hosts []string
	for _, address := range []string{c.HTTP, c.HTTPAdvertise} {
		if host, _, err := net.SplitHostPort(address); err == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// hostForm matches a host as in a URL, and its port.
var hostForm = regexp.MustCompile(`^(?:[\w-]+(?:\.[\w-]+)*\.?|\[[0-9a-fA-F:.]+\])(?::([1-9]\d*))?$`)

// checkHTTPHosts refuses what no request would ever match.
func checkHTTPHosts(hosts []string) error {
	for _, host := range hosts {
		m := hostForm.FindStringSubmatch(host)
		if m == nil {
			return invalid("http-host", "%q is not NAME or NAME:PORT: leave out scheme, path and wildcards", host)
		}
		if _, err := strconv.ParseUint(m[1], 10, 16); m[1] != "" && err != nil {
			return invalid("http-host", "%q has a port above 65535", host)
		}
	}
	return nil
}
