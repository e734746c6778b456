package cli

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/placement"
)

// workersObject is a Deployment or a Service.
type workersObject struct {
	Spec struct {
		Selector map[string]any
		MinReady int `yaml:"minReadySeconds"`
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Grace      int `yaml:"terminationGracePeriodSeconds"`
				Containers []struct {
					Args []string
					Env  []struct {
						Name, Value string
						ValueFrom   map[string]map[string]any `yaml:"valueFrom"`
					}
					Ports []struct {
						Name string
						Port int `yaml:"containerPort"`
					}
					Ready workersProbe `yaml:"readinessProbe"`
					Live  workersProbe `yaml:"livenessProbe"`
				}
			}
		}
	}
}

type workersProbe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

// The workers and the proxy of the Kubernetes file find the servers of the other file, have their token from
// a Secret, use flags that exist, and have time to stop. A worker's address is that of its pod, and
// its probes go to its admin port.
func TestKubernetesWorkers(t *testing.T) {
	var workers, front, service workersObject
	for i, document := range strings.Split(clitest.Deployed(t, "workers.yaml"), "\n---\n") {
		if err := yaml.Unmarshal([]byte(document), []any{&workers, &front, &service}[i]); err != nil {
			t.Fatal(err)
		}
	}
	manifest := clitest.Deployed(t, "kubernetes.yaml")
	join := regexp.MustCompile(`HOLDFAST_JOIN, value: "(.*)"`).FindStringSubmatch(manifest)[1]
	podIP := ""
	for _, o := range []workersObject{workers, front} {
		c, found := o.Spec.Template.Spec.Containers[0], 0
		for _, e := range c.Env {
			switch {
			case e.Name == "HOLDFAST_ADDR" && e.Value == strings.ReplaceAll(join, ":7400", ":7401"),
				e.Name == "HOLDFAST_TOKEN" && e.ValueFrom["secretKeyRef"] != nil:
				found++
			case e.ValueFrom["fieldRef"]["fieldPath"] == "status.podIP":
				podIP = "$(" + e.Name + ")"
			}
		}
		if found != 2 || !strings.HasSuffix(c.Args[len(c.Args)-1], ":"+strconv.Itoa(c.Ports[0].Port)) {
			t.Errorf("%q has the wrong servers, token or port: %+v", c.Args, c)
		}
	}

	pod := workers.Spec.Template.Spec
	args := pod.Containers[0].Args
	if podIP == "" || !strings.Contains(args[len(args)-1], podIP) {
		t.Errorf("a worker runs with %q, which lacks the address of its pod", args)
	}
	for _, arg := range args {
		if name, ok := strings.CutPrefix(arg, "-"); ok &&
			!strings.Contains(clitest.Deployed(t, "../examples/rooms/main.go"), `("`+name+`", `) {
			t.Errorf("examples/rooms has no flag %s", arg)
		}
	}
	handOver := int(placement.DefaultConfig().HandoverTimeout.Seconds())
	if pod.Grace < handOver+15 || workers.Spec.MinReady+20 <= handOver {
		t.Errorf("a worker has %d s to stop and %d s to fail, but a hand-over may take %d s",
			pod.Grace, workers.Spec.MinReady, handOver)
	}
	c := pod.Containers[0]
	admin := c.Ports[1]
	if args[slices.Index(args, "-admin")+1] != ":"+strconv.Itoa(admin.Port) {
		t.Errorf("a worker runs with %q, but its admin port is %d", args, admin.Port)
	}
	for path, probe := range map[string]workersProbe{"/readyz": c.Ready, "/livez": c.Live} {
		if probe.Get.Path != path || probe.Get.Port != admin.Name {
			t.Errorf("the probe for %s is %+v", path, probe)
		}
	}

	pod = front.Spec.Template.Spec
	cmd, rest, err := rootCommand(new(kit.Program)).Find(pod.Containers[0].Args)
	if err == nil {
		err = cmd.ParseFlags(rest)
	}
	if err != nil || cmd.Name() != "proxy" {
		t.Fatalf("the proxy runs %q: %v", pod.Containers[0].Args, err)
	}
	wait, _ := time.ParseDuration(cmd.Flag("wait").Value.String())
	_, err = proxy.ParseKey(cmd.Flag("key").Value.String())
	if err != nil || !slices.Contains(args, cmd.Flag("pool").Value.String()) || time.Duration(pod.Grace)*time.Second <= wait {
		t.Errorf("the proxy runs with %q, and has %d s to stop: %v", rest, pod.Grace, err)
	}
	if service.Spec.Selector["app"] != front.Spec.Template.Metadata.Labels["app"] {
		t.Errorf("the Service selects %v, which is not the proxy", service.Spec.Selector)
	}
}
