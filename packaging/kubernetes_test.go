package main

import (
	"encoding/json"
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
	for file, services := range map[string]int{"kubernetes.yaml": 2, "kubernetes-machines.yaml": 3} {
		t.Run(file, func(t *testing.T) { checkReferences(t, file, services) })
	}
}

// Only evictions may restart the machines, because only they respect the disruption budget.
func TestRolloutKeepsTheMajority(t *testing.T) {
	t.Parallel()
	byKind := map[string]manifest{}
	for _, m := range readManifests(t, "kubernetes-machines.yaml") {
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

func readManifests(t *testing.T, file string) (all []manifest) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for part := range strings.SplitSeq(string(text), "\n---\n") {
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
	names := map[string]bool{}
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
