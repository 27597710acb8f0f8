package main

import (
	"encoding/json"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/knadh/koanf/parsers/yaml"
)

// manifest has the fields of a Kubernetes object that the test reads.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		Selector                 json.RawMessage
		Ports                    []struct{ TargetPort string }
		ServiceName              string
		Replicas, MaxUnavailable int
		UpdateStrategy           struct{ Type string }
		Template                 struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				TerminationGracePeriodSeconds int
				Containers                    []struct {
					Lifecycle struct {
						PreStop struct{ Sleep struct{ Seconds int } }
					}
					Ports        []struct{ Name string }
					VolumeMounts []struct{ Name string }
					EnvFrom      []struct{ SecretRef, ConfigMapRef struct{ Name string } }

					StartupProbe, LivenessProbe, ReadinessProbe struct {
						HTTPGet struct{ Path, Port string }
					}
				}
				Volumes []struct {
					Name      string
					ConfigMap struct{ Name string }
				}
			}
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
	}
}

// TestKubernetes checks that the references between the objects of each manifest resolve.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	for file, services := range map[string]int{"kubernetes.yaml": 2, "kubernetes-machines.yaml": 4, "kubernetes-set.yaml": 3} {
		t.Run(file, func(t *testing.T) { checkReferences(t, file, services) })
	}
}

// Only evictions may restart the machines, because only they respect the disruption budget.
func TestRolloutKeepsTheMajority(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"kubernetes-machines.yaml", "kubernetes-set.yaml"} {
		t.Run(file, func(t *testing.T) { checkRollout(t, file) })
	}
}

func checkRollout(t *testing.T, file string) {
	byKind := map[string]manifest{}
	for _, m := range readManifests(t, file) {
		byKind[m.Kind] = m
	}
	set, budget := byKind["StatefulSet"].Spec, byKind["PodDisruptionBudget"].Spec
	if set.UpdateStrategy.Type != "OnDelete" || budget.MaxUnavailable != (set.Replicas-1)/2 || string(budget.Selector) != string(set.Selector) {
		t.Errorf("strategy %q, with a budget of %d for %s", set.UpdateStrategy.Type, budget.MaxUnavailable, budget.Selector)
	}
	const shutdownSeconds = 5
	pod := set.Template.Spec
	if drain := pod.Containers[0].Lifecycle.PreStop.Sleep.Seconds; drain == 0 || drain+shutdownSeconds >= pod.TerminationGracePeriodSeconds {
		t.Errorf("a pod drains for %d of %d seconds", drain, pod.TerminationGracePeriodSeconds)
	}
}

// A StatefulSet's selector is immutable, and running pods keep their labels until they are evicted.
func TestSelectorsAreThoseOfTheRelease(t *testing.T) {
	t.Parallel()
	for _, m := range append(readManifests(t, "kubernetes.yaml"), readManifests(t, "kubernetes-machines.yaml")...) {
		if m.Spec.Selector != nil && !maps.Equal(selectorOf(t, m), map[string]string{"app.kubernetes.io/name": "selvedge"}) {
			t.Errorf("%s %s selects by %s", m.Kind, m.Metadata.Name, m.Spec.Selector)
		}
	}
}

// A pod under two budgets cannot be evicted, and the mesh and Prometheus must reach the set that they ask for.
func TestOnlyTheClientServiceSpansSets(t *testing.T) {
	t.Parallel()
	sets := map[string][]manifest{
		"a": readManifests(t, "kubernetes-machines.yaml", "name: selvedge} # SETS", "part-of: selvedge} #"),
		"b": readManifests(t, "kubernetes-set.yaml"),
		"c": readManifests(t, "kubernetes-set.yaml", "selvedge-b", "selvedge-c", `"b"`, `"c"`),
	}
	seen := map[string]bool{}
	for set, objects := range sets {
		for _, m := range objects {
			name := m.Kind + " " + m.Metadata.Name
			if seen[name] {
				t.Errorf("two sets have the %s", name)
			}
			seen[name] = true
			if m.Spec.Selector == nil {
				continue
			}
			for other, theirs := range sets {
				labels, selects := theirs[len(theirs)-1].Spec.Template.Metadata.Labels, true
				for key, value := range selectorOf(t, m) {
					selects = selects && labels[key] == value
				}
				if selects != (other == set || name == "Service selvedge") {
					t.Errorf("%s selects the pods of set %s: %t", name, other, selects)
				}
			}
		}
	}
}

func selectorOf(t *testing.T, m manifest) map[string]string {
	var selector struct{ MatchLabels map[string]string }
	var target any = &selector
	if m.Kind == "Service" {
		target = &selector.MatchLabels
	}
	if err := json.Unmarshal(m.Spec.Selector, target); err != nil {
		t.Fatal(err)
	}
	return selector.MatchLabels
}

// readManifests takes edits as pairs of an old and a new text.
func readManifests(t *testing.T, file string, edits ...string) (all []manifest) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for part := range strings.SplitSeq(strings.NewReplacer(edits...).Replace(string(text)), "\n---\n") {
		var m manifest
		fields, err := yaml.Parser().Unmarshal([]byte(part))
		if err != nil {
			t.Fatal(err)
		}
		asJSON, err := json.Marshal(fields)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(asJSON, &m); err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}

func checkReferences(t *testing.T, file string, wantServices int) {
	var set manifest
	var services []manifest
	shares := file == "kubernetes-set.yaml"
	names := map[string]bool{"Secret selvedge": shares, "ConfigMap selvedge": shares}
	for _, m := range readManifests(t, file) {
		names[m.Kind+" "+m.Metadata.Name] = true
		switch m.Kind {
		case "Service":
			services = append(services, m)
		case "StatefulSet":
			set = m
		}
	}
	pod := set.Spec.Template
	c := pod.Spec.Containers[0]
	for _, p := range c.Ports {
		names["port "+p.Name] = true
	}
	for _, v := range set.Spec.VolumeClaimTemplates {
		names["volume "+v.Metadata.Name] = true
	}
	wanted := []string{"Service " + set.Spec.ServiceName, "Secret " + c.EnvFrom[0].SecretRef.Name, "port " + c.StartupProbe.HTTPGet.Port,
		"port " + c.LivenessProbe.HTTPGet.Port, "port " + c.ReadinessProbe.HTTPGet.Port}
	for _, v := range pod.Spec.Volumes {
		names["volume "+v.Name] = true
		if v.ConfigMap.Name != "" {
			wanted = append(wanted, "ConfigMap "+v.ConfigMap.Name)
		}
	}
	for _, source := range c.EnvFrom[1:] {
		wanted = append(wanted, "ConfigMap "+source.ConfigMapRef.Name)
	}
	for _, m := range c.VolumeMounts {
		wanted = append(wanted, "volume "+m.Name)
	}
	for _, s := range services {
		wanted = append(wanted, "port "+s.Spec.Ports[0].TargetPort)
		var labels map[string]string
		if err := json.Unmarshal(s.Spec.Selector, &labels); err != nil || len(labels) != 1 {
			t.Errorf("service %s selects by %s: %v", s.Metadata.Name, s.Spec.Selector, err)
		}
		for key, value := range labels {
			if pod.Metadata.Labels[key] != value {
				t.Errorf("service %s does not select the pod by %s", s.Metadata.Name, key)
			}
		}
	}
	for _, name := range wanted {
		if !names[name] {
			t.Errorf("the manifest refers to %q, which it does not have", name)
		}
	}
	if len(services) != wantServices || len(wanted) < 11 {
		t.Errorf("%d services and %d references: has the form of the file changed?", len(services), len(wanted))
	}
}
