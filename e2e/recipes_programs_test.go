//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
)

// freeAddress returns an address for a program of the test.
func freeAddress() string { return "127.0.0.1:" + strconv.Itoa(ports(1)) }

// balance: HAProxy sends each tenant's clients only to its owner, and those of a tenant without one nowhere.
func (o operator) balance(texts []string) {
	config := o.replaced(texts[0], `.*server m4 .*`, "")
	for _, i := range o.all() {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, nodeID(i))
		}))
		o.t.Cleanup(service.Close)
		_, port, _ := strings.Cut(o.http(i), ":")
		server := fmt.Sprintf("server n%d %s port %s", i, service.Listener.Addr(), port)
		config = o.replaced(config, fmt.Sprintf(`server m%d "\S+"`, i), server)
	}
	var tenants []string
	for i := range 3 {
		tenants = append(tenants, freeAddress())
		config = o.replaced(config, fmt.Sprintf(`bind "\S+%d"`, i+1), "bind "+tenants[i])
	}
	o.serve("haproxy -f " + o.write("haproxy.cfg", config))

	// At first, HAProxy takes turns among all servers.
	const thrice = "for i in 1 2 3; do curl -s %s || echo closed; done"
	for i, answer := range []string{"n2", "n1", "closed"} {
		o.until(fmt.Sprintf(thrice, tenants[i]), regexp.MustCompile("^("+answer+"\n){3}$"))
	}
}

// reverseProxy: commands work through nginx, also with an upload above its default limit.
func (o operator) reverseProxy(texts []string) {
	const config = `daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server { listen %s ssl; ssl_protocols TLSv1.3; ssl_certificate %s.pem; ssl_certificate_key %[2]s-key.pem; %s }
}`
	front := freeAddress()
	file := o.write("nginx.conf", fmt.Sprintf(config, front, o.home+"/tls/n1", texts[0]))
	o.serve("nginx -e stderr -p " + o.dir + " -c " + file)

	status := regexp.MustCompile(`holdfast status --addr (.*)`).FindStringSubmatch(
		o.replaced(texts[1], `ops\.example\.com`, front))
	o.succeeds(status[0])
	o.write("large", string(newFile("large", 2<<20, 1).data))
	o = o.with("HOLDFAST_ADDR=" + status[1])
	o.succeeds("holdfast content put large large")
	o.succeeds("holdfast content get large | cmp - large")
}

// scrape: Prometheus loads the rules and reaches all nodes, and the manual's query has a result.
func (o operator) scrape(texts []string) {
	o.write("prometheus.yaml", "global: {scrape_interval: 1s}\n"+texts[0])
	o.write("alerts.yaml", texts[1])
	o.do("cp " + o.home + "/tls/ca.pem .")
	address := freeAddress()
	o.serve("prometheus --config.file prometheus.yaml --storage.tsdb.path data --web.listen-address " + address)
	query := fmt.Sprintf("sleep 0.5; curl -sS %s/api/v1/query --data-urlencode query=", address)
	o.until(query+"'sum(up)'", regexp.MustCompile(`,"3"\]`))
	o.until(query+"'"+texts[2]+"'", regexp.MustCompile(`"health":"healthy"`))
}
