package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestConfigTextsAreTakenAsWritten(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"01234567", "12345678.50", "1_000_000", "2024-05-01", "0x1234ABCD", "True", "1e3", "+49", ".inf", "123456789012345678901234"} {
		file := smallConfig + strings.ReplaceAll("root-password: &p X\nsign-in: {client-secret: *p, scopes: [X, b], roles: {X: {shop: [X]}}}\n", "X", text)
		k, err := parseYAML([]byte(file))
		if err != nil {
			t.Fatal(err)
		}
		want := strings.ReplaceAll("map[client-secret:X roles:map[X:map[shop:[X]]] scopes:[X b]]", "X", text)
		if got := fmt.Sprint(k["sign-in"]); got != want {
			t.Errorf("%s, want %s", got, want)
		}
		fromFile, err := LoadConfig([]byte(smallConfig+"root-password: "+text), nil)
		if err != nil || fromFile.RootPassword != text {
			t.Errorf("%s in the file is %q, %v", text, fromFile.RootPassword, err)
		}
		fromEnvironment, err := LoadConfig([]byte(smallConfig), []string{"SELVEDGE_ROOT_PASSWORD=" + text})
		if err != nil || fromEnvironment.RootPassword != text {
			t.Errorf("%s in the environment is %q, %v", text, fromEnvironment.RootPassword, err)
		}
	}
}

func TestConfigNumbersInYAMLForms(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"1000", "1_000", "0x3E8", "0o1750", "1e3", "1000.0", "+1000", "01000"} {
		c, err := LoadConfig([]byte(strings.Replace(smallConfig, "limits:\n", "limits:\n  <<: {queue: "+text+"}\n", 1)+"root-password: null\n"), nil)
		if err != nil || c.Limits.Queue != 1000 || c.RootPassword != "" {
			t.Errorf("%s is %d, password %q, %v", text, c.Limits.Queue, c.RootPassword, err)
		}
	}
}

// A value that YAML would silently alter is refused, and the error does not reveal it.
func TestConfigRefusesValuesThatYAMLWouldAlter(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"!secret":    "line 15: YAML reads a value that begins with ! as a tag; put it in quotes",
		"!my secret": "put it in quotes",
		"&secret":    "line 15: YAML reads a value that begins with & as an anchor; put it in quotes",
		"N\xeemes":   "is not UTF-8",
	} {
		_, err := LoadConfig([]byte(smallConfig+"root-password: "+text+"\n"), nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestConfigRefusesSecondYAMLDocument(t *testing.T) {
	t.Parallel()
	if _, err := LoadConfig([]byte("---\n"+smallConfig+"---\n# nothing\n"), nil); err != nil {
		t.Errorf("separators alone: %v", err)
	}
	_, err := LoadConfig([]byte(smallConfig+"---\nencryption: {key-file: k}\n"), nil)
	if err == nil || !strings.Contains(err.Error(), "line 15: --- begins a second") {
		t.Errorf("settings after a separator: %v", err)
	}
}
