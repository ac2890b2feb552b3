package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// These tests start real processes with the arguments and variables of the files in deploy. They
// replace only what a container provides: addresses become loopback addresses, and volumes become
// temporary directories.

// container is a process that a deployment file describes.
type container struct {
	args, env []string
	volume    string // the mount point of its volume, or ""
	listen    string // the address on which it must listen, so that others can reach it
}

// hostAndPort matches the addresses in an argument.
var hostAndPort = regexp.MustCompile(`[\w.-]+:\d+`)

// start runs the container at a loopback address. The map hosts translates the other addresses, and
// must contain all of them.
func (c container) start(t *testing.T, address string, hosts map[string]string) {
	t.Helper()
	translate := func(words []string) (translated []string) {
		for _, word := range words {
			if flag, path, _ := strings.Cut(word, "="); flag == "--data" && path == c.volume {
				word = "--data=" + t.TempDir()
			} else if flag == "--data" {
				t.Fatalf("%s is not the volume %q", word, c.volume)
			}
			translated = append(translated, hostAndPort.ReplaceAllStringFunc(word, func(found string) string {
				if found == c.listen {
					return address
				}
				if hosts[found] == "" {
					t.Fatalf("%s: the file defines no address %s", word, found)
				}
				return hosts[found]
			}))
		}
		return translated
	}
	if !slices.Contains(c.args, "--bind="+c.listen) {
		t.Fatalf("%q does not listen on %s", c.args, c.listen)
	}
	launchCommand(t, asLeasehold("", translate(c.env)...), os.Args[0], translate(c.args)...)
}

// awaitOK waits until a GET request succeeds with a body that contains the text.
func awaitOK(t *testing.T, address, path, text string) {
	t.Helper()
	client := http.Client{Timeout: testTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for late := time.After(testTimeout); ; {
		var body []byte
		response, err := client.Get("http://" + address + path)
		if err == nil {
			body, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		if err == nil && response.StatusCode == http.StatusOK && strings.Contains(string(body), text) {
			return
		}
		select {
		case <-late:
			t.Fatalf("GET %s%s: got %q, %v; want status 200 and %q", address, path, body, err, text)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// readYAML returns the documents of a file in deploy.
func readYAML[T any](t *testing.T, name string) (documents []T) {
	t.Helper()
	file, err := os.Open("../deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for decoder := yaml.NewDecoder(file); ; {
		var document T
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return documents
		} else if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		documents = append(documents, document)
	}
}

func TestDeploy_Compose_StartsALabClusterBehindTheGateway(t *testing.T) {
	t.Parallel()
	type service struct {
		Command, Ports, Volumes, DNS []string
		Environment                  map[string]string
	}
	services := readYAML[struct{ Services map[string]service }](t, "compose.yaml")[0].Services
	names := slices.Sorted(maps.Keys(services))
	addresses := reserveMembers(t, len(names)).Addresses()
	hosts := make(map[string]string)
	for i, name := range names {
		hosts[name+":8001"] = addresses[i]
	}
	for i, name := range names {
		s := services[name]
		c := container{args: s.Command, listen: "0.0.0.0:8001"}
		for variable, value := range s.Environment {
			c.env = append(c.env, variable+"="+value)
		}
		var published []string
		if name == "gateway" {
			c.listen, published = "0.0.0.0:8100", []string{"127.0.0.1:8100:8100"}
		} else {
			c.volume = strings.TrimPrefix(strings.Join(s.Volumes, " "), name+":")
		}
		if !slices.Equal(s.Ports, published) {
			t.Errorf("%s publishes %q; want %q", name, s.Ports, published)
		}
		if !slices.Equal(s.DNS, []string{"127.0.0.1"}) {
			t.Errorf("%s has the name servers %q; want 127.0.0.1, so that lookups of a dead node stay in the container", name, s.DNS)
		}
		if name != "gateway" && !slices.Contains(s.Command, "--insecure") {
			t.Errorf("%s lacks --insecure, so it warns although its port is not published", name)
		}
		c.start(t, addresses[i], hosts)
	}
	gateway := addresses[slices.Index(names, "gateway")]
	for _, name := range names {
		if name != "gateway" {
			awaitOK(t, gateway, "/nodes/"+name+"/readyz", "")
			awaitOK(t, gateway, "/nodes/"+name+"/v1/faults", "")
		}
	}
	// The gateway listens on loopback here, where it would pass the lab routes even without the flag.
	if !slices.Contains(services["gateway"].Command, "--allow-lab") {
		t.Error("the gateway lacks --allow-lab")
	}
}

// kubeObject has the fields of a Kubernetes object that the test needs.
type kubeObject struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		ClusterIP       string `yaml:"clusterIP"`
		ServiceName     string `yaml:"serviceName"`
		Replicas        int
		PublishNotReady bool `yaml:"publishNotReadyAddresses"`
		Template        struct {
			Spec struct {
				Containers  []kubeContainer
				GracePeriod int `yaml:"terminationGracePeriodSeconds"`
			}
		}
	}
}

type kubeContainer struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	ReadinessProbe struct {
		HTTPGet      struct{ Path string } `yaml:"httpGet"`
		InitialDelay int                   `yaml:"initialDelaySeconds"`
	} `yaml:"readinessProbe"`
	Lifecycle struct {
		PreStop struct{ Sleep struct{ Seconds int } } `yaml:"preStop"`
	}
	VolumeMounts []struct {
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

// inPod expands the variables of a container for a pod of the namespace "course".
func (k kubeContainer) inPod(pod, listen string) container {
	c := container{listen: listen}
	fields := map[string]string{"metadata.name": pod, "metadata.namespace": "course"}
	var references []string
	for _, e := range k.Env {
		value := strings.NewReplacer(references...).Replace(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		references = append(references, "$("+e.Name+")", value)
		c.env = append(c.env, e.Name+"="+value)
	}
	for _, arg := range k.Args {
		c.args = append(c.args, strings.NewReplacer(references...).Replace(arg))
	}
	for _, mount := range k.VolumeMounts {
		c.volume = mount.MountPath
	}
	return c
}

// kubeObjects returns the objects of the manifest by kind and name.
func kubeObjects(t *testing.T) map[string]kubeObject {
	objects := make(map[string]kubeObject)
	for _, o := range readYAML[kubeObject](t, "kubernetes.yaml") {
		objects[o.Kind+"/"+o.Metadata.Name] = o
	}
	return objects
}

func TestDeploy_Kubernetes_DelaysTheNextRestartButNotTheClients(t *testing.T) {
	t.Parallel()
	objects := kubeObjects(t)
	pod := objects["StatefulSet/leasehold"].Spec.Template.Spec
	node := pod.Containers[0]
	if pause := node.Lifecycle.PreStop.Sleep.Seconds; pause <= 30 || pod.GracePeriod <= pause {
		t.Errorf("an evicted pod serves for %d s of a grace period of %d s, want more than the 30 s of a DNS cache, and time to shut down", pause, pod.GracePeriod)
	}
	if node.ReadinessProbe.InitialDelay > 0 || objects["Service/leasehold"].Spec.PublishNotReady {
		t.Error("the Service must lead to a pod as soon as it is ready, and only then")
	}
}

func TestDeploy_Kubernetes_FormsAClusterAndGrowsToFive(t *testing.T) {
	t.Parallel()
	objects := kubeObjects(t)
	set := objects["StatefulSet/leasehold"].Spec
	if objects["Service/"+set.ServiceName].Spec.ClusterIP != "None" {
		t.Fatalf("the StatefulSet's service %q is not a headless service", set.ServiceName)
	}
	node := set.Template.Spec.Containers[0]
	peers := set.ServiceName + ".course.svc.cluster.local:8001"
	addresses := reserveMembers(t, 6).Addresses()
	gateway, hosts := addresses[5], make(map[string]string)
	pod := func(i int) string { return fmt.Sprintf("leasehold-%d", i) }
	scale := func(from, to int) {
		hosts[peers] = strings.Join(addresses[:to], ",")
		for i := range to {
			hosts[pod(i)+"."+peers] = addresses[i]
		}
		for i := from; i < to; i++ {
			node.inPod(pod(i), "0.0.0.0:8001").start(t, addresses[i], hosts)
		}
		for i := range to {
			awaitOK(t, addresses[i], node.ReadinessProbe.HTTPGet.Path, "")
		}
	}

	scale(0, set.Replicas)
	objects["Deployment/leasehold-gateway"].Spec.Template.Spec.Containers[0].inPod("gateway", "127.0.0.1:8100").start(t, gateway, hosts)
	scale(set.Replicas, 5)
	for i := range 5 {
		awaitOK(t, gateway, "/v1/cluster", `"`+pod(i)+`"`)
	}
}
