package apptest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/node"
)

func exampleSecrets() []string {
	return []string{"SELVEDGE_ROOT_KEY=_mm.root.secret", "SELVEDGE_MESH_KEY=one-secret-for-all-locations"}
}

// podMachines loads the configuration of each pod of a manifest, and returns its machine section.
func podMachines(t *testing.T, manifest string) (machines []node.MachineConfig) {
	t.Helper()
	objects := map[string]map[string]any{}
	for part := range strings.SplitSeq(manifest, "\n---\n") {
		object, err := yaml.Parser().Unmarshal([]byte(part))
		must(t, err)
		objects[fmt.Sprint(object["kind"], " ", object["metadata"].(map[string]any)["name"])] = object
	}
	for name, secret := range objects["Secret selvedge"]["stringData"].(map[string]any) {
		if secret != "" {
			t.Errorf("everybody can read %s in the manifest", name)
		}
	}
	environment := exampleSecrets()
	for name, setting := range objects["ConfigMap selvedge"]["data"].(map[string]any) {
		if !slices.ContainsFunc(node.ConfigKeys(), func(k node.ConfigKey) bool { return k.Environment() == name }) {
			t.Errorf("%s is not a known setting", name)
		}
		environment = append(environment, name+"="+setting.(string))
	}
	set, files := objects["StatefulSet selvedge"]["spec"].(map[string]any), objects["ConfigMap selvedge-machines"]["data"].(map[string]any)
	for i := range set["replicas"].(int) {
		pod := fmt.Sprint("selvedge-", i)
		c, err := node.LoadConfig([]byte(files[pod+".yaml"].(string)), environment)
		must(t, err)
		if c.Machine.Name != pod || c.Machine.Advertise != fmt.Sprintf("%s.%s:8600", pod, set["serviceName"]) || !slices.Contains(c.HTTP.Hosts, "selvedge") {
			t.Errorf("%s has %+v and %+v", pod, c.Machine, c.HTTP)
		}
		machines = append(machines, c.Machine)
	}
	return machines
}

func TestManifestOfThreeMachines(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	text, err := os.ReadFile("../packaging/kubernetes-machines.yaml")
	must(t, err)
	for i, m := range podMachines(t, string(text)) {
		if founds := len(m.Join) == 0; founds != (i == 0) {
			t.Errorf("at first, %s joins %q", m.Name, m.Join)
		}
	}
	afterwards := podMachines(t, strings.Replace(string(text), "# join:", "join:", 1))
	for _, m := range afterwards {
		for _, other := range afterwards {
			if slices.Contains(m.Join, other.Advertise) == (other.Name == m.Name) {
				t.Errorf("afterwards, %s joins %q", m.Name, m.Join)
			}
		}
	}
}

func TestPackagedMachineSection(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	text, err := os.ReadFile("../packaging/linux/selvedge.yaml")
	must(t, err)
	uncommented := strings.NewReplacer("# machine:", "machine:", "#   ", "  ").Replace(string(text))
	if c, err := node.LoadConfig([]byte(uncommented), exampleSecrets()); err != nil || len(c.Machine.Join) != 2 {
		t.Errorf("%+v, %v", c.Machine, err)
	}
}
