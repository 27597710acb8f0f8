package project

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
)

// One manifest and one page serve both development and production. IssuerVariable names the identity provider, publicConfig passes it
// to the page, and testUsers are the accounts of the provider that `selvedge dev` runs.

// IssuerVariable is built in only at the locations of `selvedge dev`, where it is the address of the local issuer.
const IssuerVariable = "SELVEDGE_ISSUER"

// publicConfigFile is the path of publicConfig in the site.
const publicConfigFile = "config.json"

func addSignInSections(sections object) {
	claims := object{"type": "object", "additionalProperties": object{}, "properties": object{"sub": typeSchema("string", "The subject; the user's name by default.")}}
	sections["testUsers"] = mapSchema(claims, "The claims of each user of the issuer that selvedge dev --app runs. They are never deployed.")
	sections["publicConfig"] = mapSchema(object{}, "Settings for browser code, which anybody can read as "+publicConfigFile+" of the site. ${NAME} reads the environment.")
}

// TestUsers returns the claims of the test users in a folder's manifest, even if the rest of the project has problems.
func TestUsers(dir string) (map[string]map[string]any, error) {
	manifest := peekManifest(dir)
	if manifest == nil {
		return nil, fmt.Errorf("the test users are unknown: correct %s, whose problems selvedge dev has printed", ManifestFile)
	}
	users := map[string]object{}
	for name, claims := range asObject(manifest["testUsers"]) {
		users[name] = asObject(claims)
	}
	return users, nil
}

// loadSignIn takes testUsers and publicConfig out of the definition. It runs after loadSite.
func (l *loader) loadSignIn() {
	for name, claims := range asObject(popMember(l.definition, "testUsers")) {
		if strings.TrimSpace(name) == "" {
			l.failf(l.position("testUsers", name), "a test user needs a name")
		}
		for _, reserved := range []string{"iss", "iat", "nbf", "exp", "nonce"} {
			if _, declared := asObject(claims)[reserved]; declared {
				l.failf(l.position("testUsers", name, reserved), "the issuer sets the claim %s; remove it from the test user %s", reserved, name)
			}
		}
	}
	if l.publicConfig, _ = popMember(l.definition, "publicConfig").(object); l.publicConfig == nil {
		return
	}
	files, at := asObject(l.definition["files"]), l.position("publicConfig")
	if _, taken := files[publicConfigFile]; taken {
		l.failf(at, "publicConfig is served as %s, which the site has already; rename that file", publicConfigFile)
	}
	files[publicConfigFile], l.positions[pathKey("files", publicConfigFile)] = "", at // Resolve fills it
}

// addPublicConfig adds publicConfig, with its variables expanded, to the files of a copy of the definition.
func (p *Project) addPublicConfig(definition object, expand func(text string, path []string) string) {
	if p.publicConfig == nil {
		return
	}
	text, _ := json.Marshal(rewriteStrings(p.publicConfig, []string{"publicConfig"}, expand)) // it has only JSON values
	files := maps.Clone(asObject(definition["files"]))
	files[publicConfigFile], definition["files"] = base64.StdEncoding.EncodeToString(text), files
}
