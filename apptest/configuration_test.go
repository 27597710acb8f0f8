package apptest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/knadh/koanf/parsers/yaml"

	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/node"
)

const installPage = "../docs/operate/install.md"

// TestPackagedConfigurations reads the configuration of the packages, of the image and of the Kubernetes manifest, each with
// its secrets, and also with the settings of the documentation for a location that joins a mesh.
func TestPackagedConfigurations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	secrets := []string{"SELVEDGE_ROOT_KEY=_mm.root.secret", "SELVEDGE_MESH_KEY=one-secret-for-all-locations"}
	var joining []string
	for _, b := range blocks(t, installPage, "") {
		if b.kind == "env" {
			joining = strings.Split(strings.TrimSpace(b.text), "\n")
		}
	}
	if len(joining) < 5 {
		t.Fatalf("%s has the settings %q for a location that joins", installPage, joining)
	}
	for _, name := range []string{"linux/selvedge.yaml", "image/selvedge.yaml"} {
		text, err := os.ReadFile(filepath.Join("../packaging", name))
		must(t, err)
		c, err := node.LoadConfig(text, secrets)
		if err != nil || !c.Mesh.Create || c.Data != "/var/lib/selvedge/data" {
			t.Errorf("%s: %+v, %v", name, c, err)
		}
		if strings.HasPrefix(c.HTTP.Listen, "0.0.0.0") && (c.HTTP.FallbackURL == "" || c.HTTP.URL != "") {
			t.Errorf("%s needs a fallback URL, and no URL that sign-in would accept: %+v", name, c.HTTP)
		}
		c, err = node.LoadConfig(text, joining)
		if err != nil || c.Mesh.Create || len(c.Mesh.Join) != 1 {
			t.Errorf("%s, joining: %+v, %v", name, c, err)
		}
	}
	text, err := os.ReadFile("../packaging/kubernetes.yaml")
	must(t, err)
	config := ""
	var placeholderSecrets []string
	for part := range strings.SplitSeq(string(text), "\n---\n") {
		object, err := yaml.Parser().Unmarshal([]byte(part))
		must(t, err)
		if object["kind"] == "Secret" {
			for name, value := range object["stringData"].(map[string]any) {
				placeholderSecrets = append(placeholderSecrets, name+"="+value.(string))
			}
		}
		if object["kind"] == "ConfigMap" {
			config = object["data"].(map[string]any)["selvedge.yaml"].(string)
		}
	}
	if c, err := node.LoadConfig([]byte(config), secrets); err != nil || c.HTTP.FallbackURL == "" || c.HTTP.URL != "" {
		t.Errorf("the manifest for Kubernetes has %+v: %v", c.HTTP, err)
	}
	if _, err := node.LoadConfig([]byte(config), placeholderSecrets); err == nil || len(placeholderSecrets) != 2 {
		t.Errorf("the manifest starts a location with secrets that everybody can read in it: %q", placeholderSecrets)
	}
}
