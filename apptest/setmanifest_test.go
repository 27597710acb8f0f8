package apptest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// podSettings is what Kubernetes gives to the process of a pod.
type podSettings struct {
	address, file string
	environment   map[string]string
}

// readPods adds the ConfigMaps of a manifest to configMaps, and returns its pods.
func readPods(t *testing.T, manifest string, configMaps map[string]map[string]string) (pods []podSettings) {
	text, err := os.ReadFile("../packaging/" + manifest)
	must(t, err)
	for part := range strings.SplitSeq(string(text), "\n---\n") {
		var o struct {
			Metadata struct{ Name string }
			Data     map[string]string
			Spec     struct {
				Replicas    int
				ServiceName string
				Template    struct {
					Spec struct {
						Volumes    []struct{ ConfigMap struct{ Name string } }
						Containers []struct {
							EnvFrom []struct{ ConfigMapRef struct{ Name string } }
							Env     []struct {
								Name, Value string
								ValueFrom   struct{ FieldRef struct{ FieldPath string } }
							}
						}
					}
				}
			}
		}
		fields, err := yaml.Parser().Unmarshal([]byte(part))
		must(t, err)
		must(t, json.Unmarshal([]byte(jsonText(fields)), &o))
		if o.Data != nil {
			configMaps[o.Metadata.Name] = o.Data
		}
		for i := range o.Spec.Replicas {
			name, spec, environment := fmt.Sprint(o.Metadata.Name, "-", i), o.Spec.Template.Spec, map[string]string{}
			for _, source := range spec.Containers[0].EnvFrom {
				maps.Copy(environment, configMaps[source.ConfigMapRef.Name])
			}
			metadata := map[string]string{"metadata.name": name, "metadata.namespace": "default"}
			for _, v := range spec.Containers[0].Env {
				for earlier, setting := range environment {
					v.Value = strings.ReplaceAll(v.Value, "$("+earlier+")", setting)
				}
				environment[v.Name] = cmp.Or(v.Value, metadata[v.ValueFrom.FieldRef.FieldPath])
			}
			pods = append(pods, podSettings{name + "." + o.Spec.ServiceName + ":8600", configMaps[spec.Volumes[0].ConfigMap.Name][name+".yaml"], environment})
		}
	}
	return pods
}

// startPods starts all pods at once, with loopback ports in place of the cluster's addresses.
func (l *setLocation) startPods(pods []podSettings) {
	ports := map[string]int{}
	for i, pod := range pods {
		port := testport.Take(l.t, 3)
		l.ports, ports[pod.address] = append(l.ports, port), port+2
		if mesh := pod.environment["SELVEDGE_MESH_ADVERTISE"]; i%l.perSet == 0 {
			if ports[mesh] != 0 {
				l.t.Fatalf("two sets advertise %s", mesh)
			}
			ports[mesh] = port + 1
		}
	}
	ports["selvedge.default.svc:8400"] = l.ports[0]
	addresses := regexp.MustCompile(`[\w.-]+:\d+`)
	resolve := func(address string) string {
		if ports[address] == 0 {
			l.t.Fatalf("no pod or service has the address %s", address)
		}
		return fmt.Sprint("127.0.0.1:", ports[address])
	}
	for i, pod := range pods {
		ports["0.0.0.0:8400"], ports["0.0.0.0:8500"], ports["0.0.0.0:8600"] = l.ports[i], l.ports[i]+1, l.ports[i]+2
		pod.environment["SELVEDGE_DATA"] = l.data(i)
		var environment []string
		for name, setting := range pod.environment {
			environment = append(environment, name+"="+addresses.ReplaceAllStringFunc(setting, resolve))
		}
		must(l.t, os.WriteFile(l.data(i)+".yaml", []byte(addresses.ReplaceAllStringFunc(pod.file, resolve)), 0o600))
		l.processes = append(l.processes, startBinary(l.t, l.binary, l.folder, append(environment, l.environment...), "serve", "--config", l.data(i)+".yaml"))
	}
	for _, p := range l.processes {
		p.waitReady()
	}
}

// awaitAtHost asks a machine under the name of a service, until it succeeds with the text.
func (l *setLocation) awaitAtHost(i int, host, path, text string) {
	until(l.t, fmt.Sprintf("machine %d answers %s%s with %s", i, host, path, text), func() string {
		request, err := http.NewRequestWithContext(l.t.Context(), http.MethodGet, url(l.ports[i])+path, nil)
		must(l.t, err)
		request.Host = host
		request.Header.Set("Authorization", "apikey "+apiKey)
		reply, err := restTransport.RoundTrip(request)
		if err != nil {
			return err.Error()
		}
		defer func() { _ = reply.Body.Close() }()
		body, err := io.ReadAll(reply.Body)
		return describeMismatch([]any{reply.StatusCode, strings.Contains(string(body), text)}, []any{http.StatusOK, true}, err)
	})
}

func TestManifestOfAFurtherSet(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	configMaps := map[string]map[string]string{}
	pods := readPods(t, "kubernetes-machines.yaml", configMaps)
	pods[0].environment["SELVEDGE_MESH_CREATE_UNTIL"] = "2999-01-01" // a set is usually added after that day
	pods = append(pods, readPods(t, "kubernetes-set.yaml", configMaps)...)
	l := newSetLocation(t, built, 3, "SELVEDGE_ROOT_KEY="+apiKey, "SELVEDGE_MESH_KEY=one-secret-for-all-locations", "SELVEDGE_MACHINE_TIMEOUT=2s")
	l.startPods(pods)
	l.createShop(0)
	l.post("shop", "/document/c", object{"_key": "lamp"})
	l.beginMove("shop", 1)
	l.awaitMove("shop", 1)
	for i := range pods {
		set := setName(i / l.perSet)
		l.awaitAtHost(i, "selvedge", "/health/ready", "")
		l.awaitAtHost(i, "selvedge", "/_fabric/shop/_api/document/c/lamp", "c/lamp")
		l.awaitAtHost(i, "selvedge-"+set+".default.svc:8400", "/metrics", fmt.Sprintf(`selvedge_set_scopes{location="fra",set=%q}`, set))
	}
}
