//go:build e2e

package e2e

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// kubectl keeps the Secrets and manifests that it is given. No Kubernetes runs here, so this file starts pods
// as processes, and does the kubelet's part: variables, mounts, probes and hooks.
const kubectl = `kubectl() {
	case "$1 $2" in
	"create secret") cp -r "${5#--from-file=}" "secret-$4" ;;
	"apply -f") { cat; echo ---; } >>applied.yaml ;;
	"exec "*) shift 3; echo "$*" >>exec.sh ;;
	esac
}
`

// podNames gives the servers the names that the harness has for them.
var podNames = strings.NewReplacer("holdfast-0", "n1", "holdfast-1", "n2", "holdfast-2", "n3")

// podTemplate is the part of a pod's template that decides how its process runs.
type podTemplate struct {
	Metadata struct{ Labels, Annotations map[string]string }
	Spec     struct {
		Containers []podContainer
		Volumes    []struct {
			Name   string
			Secret struct {
				Name string `yaml:"secretName"`
			}
		}
	}
}

type podContainer struct {
	Args []string
	Env  []struct {
		Name, Value string
		From        struct {
			Field struct {
				Path string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			Secret struct {
				Name, Key string
				Optional  bool
			} `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name   string
		Number string `yaml:"containerPort"`
	}
	Mounts []struct {
		Name string
		Path string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
	Ready     podProbe `yaml:"readinessProbe"`
	Live      podProbe `yaml:"livenessProbe"`
	Lifecycle struct {
		PreStop struct{ Exec struct{ Command []string } } `yaml:"preStop"`
	}
}

type podProbe struct {
	Get struct{ Path, Port, Scheme string } `yaml:"httpGet"`
}

// pod is a container with addresses and paths of the test. Its operator has the container's variables.
type pod struct {
	operator
	podContainer
	annotations map[string]string
	addresses   map[string]string // by the name of a port
	changes     []string          // pairs for a strings.Replacer
}

// applySecured follows the manual to secure both manifests, and adds the tokens that other recipes need.
func (o operator) applySecured() {
	for _, manifest := range []source{serversManifest, workersManifest} {
		o.write(manifest.file, podNames.Replace(manifest.read(o.t)))
	}
	o.do(kubectl + podNames.Replace(secretsRecipe.read(o.t)))
	o.do("! grep INSECURE applied.yaml && ! find secret-* | grep ca-key")
	const file = "secret-holdfast/tokens.yaml"
	o.trustCluster(map[api.Role]string{
		api.RoleAdmin:   strings.TrimSpace(o.do("cat secrets/admin")),
		api.RoleOperate: o.newToken(file, "--name operate --role operate"),
		api.RoleRead:    o.newToken(file, "--name read --role read"),
		api.RoleWorker:  o.newToken(file, "--name jobs --role worker --pool jobs"),
	})
}

// template returns the applied template with the label app.
func (o operator) template(app string) podTemplate {
	file, err := os.Open(filepath.Join(o.home, "applied.yaml"))
	o.check(err)
	defer file.Close()
	for documents := yaml.NewDecoder(file); ; {
		var object struct {
			Spec struct{ Template podTemplate }
		}
		o.check(documents.Decode(&object))
		if object.Spec.Template.Metadata.Labels["app"] == app {
			return object.Spec.Template
		}
	}
}

// pod returns a pod of an app, on machine i. Its ports get free addresses, unless addresses has them.
func (o operator) pod(app string, i int, addresses map[string]string) *pod {
	template := o.template(app)
	p := &pod{o, template.Spec.Containers[0], template.Metadata.Annotations, addresses, nil}
	for _, j := range o.all() {
		p.changes = append(p.changes, nodeID(j)+".holdfast:7400", o.node(j), nodeID(j)+".holdfast:7401", o.http(j))
	}
	for _, port := range p.Ports {
		address := cmp.Or(addresses[port.Name], freeAddress())
		addresses[port.Name] = address
		_, number, _ := net.SplitHostPort(address)
		p.changes = append(p.changes, "localhost:"+port.Number, "localhost:"+number)
		for _, host := range []string{"0.0.0.0", "[127.0.0.1]", ""} {
			p.changes = append(p.changes, host+":"+port.Number, address)
		}
	}
	for _, volume := range template.Spec.Volumes {
		for _, mount := range p.Mounts {
			if mount.Name == volume.Name {
				p.changes = append(p.changes, mount.Path, filepath.Join(o.home, "secret-"+volume.Secret.Name))
			}
		}
	}

	fields := map[string]string{
		"metadata.name": nodeID(i), "spec.nodeName": fmt.Sprint("m", i), "status.podIP": "127.0.0.1",
	}
	p.env = o.plainEnv()
	for _, e := range p.Env {
		value := cmp.Or(fields[e.From.Field.Path], p.expand(e.Value))
		if ref := e.From.Secret; ref.Name != "" {
			text, err := os.ReadFile(filepath.Join(o.home, "secret-"+ref.Name, ref.Key))
			if !ref.Optional {
				o.check(err)
			}
			value = string(text)
		}
		p.env = append(p.env, e.Name+"="+value)
	}
	return p
}

// expand returns a text of the manifest with the variables, addresses and paths of the pod.
func (p *pod) expand(text string) string {
	for _, variable := range p.env {
		name, value, _ := strings.Cut(variable, "=")
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return strings.NewReplacer(p.changes...).Replace(text)
}

// command returns a command that runs in the pod.
func (p *pod) command(args ...string) *exec.Cmd {
	cmd := p.shell(`exec "$0" "$@"`)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, p.expand(arg))
	}
	return cmd
}

// probe waits until both probes pass. Like the kubelet, it does not verify certificates.
func (p *pod) probe() {
	for _, probe := range []podProbe{p.Live, p.Ready} {
		url := cmp.Or(probe.Get.Scheme, "http") + "://" + p.addresses[probe.Get.Port] + probe.Get.Path
		p.succeeds("curl -fsS --insecure " + url + " || ! sleep 0.3")
	}
}

func (p *pod) preStop() {
	out, err := p.command(p.Lifecycle.PreStop.Exec.Command...).CombinedOutput()
	if err != nil {
		p.t.Fatalf("preStop: %v\n%s", err, out)
	}
}

func (o operator) server(i int) *pod {
	return o.pod("holdfast", i, map[string]string{"node": o.node(i), "gossip": o.node(i), "http": o.http(i)})
}

// startServers starts the pods of the StatefulSet, each with its program for --service.
func (o operator) startServers(services map[int]string) {
	for _, i := range o.all() {
		cmd := o.server(i).command(o.bin, "agent", "--data-dir", o.data(i), "--service", services[i])
		o.startAs(i, procs.Spec{Cmd: cmd})
	}
	o.awaitReady()
}

// stopServer: the probes of a server pass, Prometheus can follow its annotations, and its preStop hook begins
// maintenance. With TLS, its certificate is valid for the name of its pod.
func (o operator) stopServer([]string) {
	p := o.server(2)
	p.probe()
	scheme := cmp.Or(p.annotations["prometheus.io/scheme"], "http")
	o.do("curl -fsS " + scheme + "://" + p.expand(":"+p.annotations["prometheus.io/port"]) + "/metrics")
	if o.tls != nil {
		conn, err := tls.Dial("tcp", o.http(2), &tls.Config{RootCAs: o.tls.roots, ServerName: "n2.holdfast"})
		o.check(err)
		conn.Close()
	}
	p.preStop()
	p.until("holdfast node show n2", regexp.MustCompile("the pod stops"))
	p.do("holdfast node maintenance n2 --end --wait --timeout 1m")
}

// runWorkers: a worker and a proxy become ready, and a request reaches the worker through the proxy.
func (o operator) runWorkers([]string) {
	rooms := filepath.Join(o.dir, "rooms")
	out, err := exec.Command("go", "build", "-C", "../examples/rooms", "-o", rooms, ".").CombinedOutput()
	if err != nil {
		o.t.Fatalf("%v\n%s", err, out)
	}
	o.server(1).succeeds("holdfast pool show rooms || . " + filepath.Join(o.home, "exec.sh"))
	worker := o.pod("rooms", 1, map[string]string{})
	procs.Start(o.t, procs.Spec{Cmd: worker.command(append([]string{rooms}, worker.Args...)...)})
	proxy := o.pod("rooms-proxy", 1, map[string]string{})
	procs.Start(o.t, procs.Spec{Cmd: proxy.command(append([]string{o.bin}, proxy.Args...)...)})

	o.until("curl -fsS "+proxy.addresses["http"]+"/rooms/blue", regexp.MustCompile("WebSocket"))
	proxy.probe()
	proxy.preStop()
	worker.probe()
}
