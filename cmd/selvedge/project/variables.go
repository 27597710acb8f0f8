package project

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A project's definition, selvedge.yaml, declares what a fabric should contain, such as server-side functions and their secrets. Settings
// that differ between environments can be written as ${NAME} or ${NAME:-default}. They are expanded when the project is applied to a server.

// The built-in variables, which depend on the location at which a project is applied.
const (
	HostVariable = "SELVEDGE_HOST"
	APIVariable  = "SELVEDGE_API"
)

var (
	// variablePattern matches the escape "$${", and all from "${" to the next closing brace, so that a malformed reference is noticed.
	variablePattern      = regexp.MustCompile(`\$\$\{|\$\{[^}]*\}?`)
	validVariablePattern = regexp.MustCompile(`^\$\{([A-Za-z_]\w*)(:-([^{}]*))?\}$`)
)

// loadSecrets moves the options of the secrets to l.secrets, and leaves only their names in the definition.
func (l *loader) loadSecrets() {
	declared, ok := l.definition["secrets"].(object)
	if !ok {
		return
	}
	var names []any
	for i, name := range sortedKeys(declared) {
		at := l.position("secrets", name)
		if options := asObject(declared[name]); options["generate"] == true && options["default"] != nil {
			l.failf(at, "the secret %s has both \"generate\" and \"default\"; remove one of them", name)
		}
		names, l.positions[pathKey("secrets", strconv.Itoa(i))] = append(names, name), at
	}
	l.secrets, l.definition["secrets"] = declared, names
}

// Resolve expands the variables, and returns the definition as JSON and the values for secrets that the fabric lacks.
// lookup returns "" for a variable that is not set.
func (p *Project) Resolve(lookup func(name string) string) (definition []byte, secrets map[string]string, err error) {
	var problems Problems
	expand := func(text string, path []string) string {
		return variablePattern.ReplaceAllStringFunc(text, func(reference string) string {
			expanded, err := expandReference(reference, lookup)
			if err != nil {
				problems = append(problems, p.Locate(path, err.Error()))
			}
			return expanded
		})
	}
	expanded := rewriteExpandable(p.definition, expand)
	p.addPublicConfig(expanded, expand)
	secrets = map[string]string{}
	for name, v := range p.secrets {
		if options := asObject(v); options["generate"] == true {
			secrets[name] = randomSecret()
		} else if text := expand(asString(options["default"]), []string{"secrets", name, "default"}); text != "" {
			secrets[name] = text
		}
	}
	if err := problems.Err(); err != nil {
		return nil, nil, err
	}
	definition, err = json.Marshal(expanded)
	return definition, secrets, err
}

// AddressSecrets finds the secrets that tell a function the database's own address: those whose default uses a built-in variable. It returns
// them by function, and only for functions that have HostVariable in "hosts", their allowlist for outgoing requests.
func (p *Project) AddressSecrets() map[string][]string {
	found := map[string][]string{}
	for name, v := range asObject(p.definition["functions"]) {
		options := asObject(v)
		if !slices.Contains(stringsOf(options["hosts"]), "${"+HostVariable+"}") {
			continue
		}
		for _, secret := range stringsOf(options["secrets"]) {
			text := asString(asObject(p.secrets[secret])["default"])
			if strings.Contains(text, "${"+HostVariable+"}") || strings.Contains(text, "${"+APIVariable+"}") {
				found[name] = append(found[name], secret)
			}
		}
	}
	return found
}

// IsOnlyForOwnHost reports whether every function that may read a secret has HostVariable as its only allowed host.
func (p *Project) IsOnlyForOwnHost(secret string) bool {
	for _, v := range asObject(p.definition["functions"]) {
		options := asObject(v)
		if slices.Contains(stringsOf(options["secrets"]), secret) && !slices.Equal(stringsOf(options["hosts"]), []string{"${" + HostVariable + "}"}) {
			return false
		}
	}
	return true
}

func expandReference(reference string, lookup func(string) string) (string, error) {
	if reference == "$${" {
		return "${", nil
	}
	m := validVariablePattern.FindStringSubmatch(reference)
	if m == nil {
		return "", fmt.Errorf("malformed variable %s; write ${NAME} or ${NAME:-default}, or $${ for the characters themselves", reference)
	}
	if text := lookup(m[1]); text != "" {
		return text, nil
	}
	if m[2] == "" && m[1] == IssuerVariable {
		return "", fmt.Errorf("the variable %s is built in only under selvedge dev; set it to the issuer of your identity provider, or write ${%[1]s:-https://...}", m[1])
	}
	if m[2] == "" && m[1] == SiteVariable {
		return "", fmt.Errorf("the variable %s is built in only under selvedge dev; set it to the address of your site, such as https://shop.example.org/", m[1])
	}
	if m[2] == "" {
		return "", fmt.Errorf("the variable %s is not set; export it, set it in an env file, or write ${%[1]s:-default}", m[1])
	}
	return m[3], nil
}

func escapeReferences(text string, _ []string) string { return strings.ReplaceAll(text, "${", "$${") }

// randomSecret returns 256 bits in base64, the form of a key for Standard Webhooks.
func randomSecret() string {
	var key [32]byte
	_, _ = rand.Read(key[:]) // it never fails
	return base64.StdEncoding.EncodeToString(key[:])
}

// rewriteExpandable returns a copy of a definition with rewrite applied to the strings that may contain variables: the settings
// of identity providers, the hosts that functions may call, and the locations of data residency regions.
func rewriteExpandable(definition object, rewrite func(text string, path []string) string) object {
	out := maps.Clone(definition)
	for _, section := range []string{"functions", "issuers", "regions"} {
		if v, ok := out[section]; ok {
			out[section] = rewriteStrings(v, []string{section}, func(text string, path []string) string {
				if section == "issuers" || len(path) > 2 && (path[2] == "hosts" || path[2] == "locations") {
					return rewrite(text, path)
				}
				return text
			})
		}
	}
	return out
}

func rewriteStrings(v any, path []string, rewrite func(text string, path []string) string) any {
	path = slices.Clip(path)
	switch v := v.(type) {
	case string:
		return rewrite(v, path)
	case []any:
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = rewriteStrings(item, append(path, strconv.Itoa(i)), rewrite)
		}
		return out
	case object:
		out := make(object, len(v))
		for name, member := range v {
			out[name] = rewriteStrings(member, append(path, name), rewrite)
		}
		return out
	}
	return v
}

// KeptSecretWarnings returns a warning for each of the secrets whose default reads a variable that lookup has. Its user may have
// changed the variable, and expect the secret to follow.
func (p *Project) KeptSecretWarnings(kept []string, lookup func(name string) string) (warnings []string) {
	for _, name := range kept {
		for _, reference := range variablePattern.FindAllString(asString(asObject(p.secrets[name])["default"]), -1) {
			if m := validVariablePattern.FindStringSubmatch(reference); m != nil && lookup(m[1]) != "" {
				warnings = append(warnings, fmt.Sprintf("the secret %s keeps its value, although %s gives it another; change it with `selvedge fn secret set %[1]s`", name, m[1]))
				break
			}
		}
	}
	return warnings
}
