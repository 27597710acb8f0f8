package project

import (
	"errors"
	"strings"
	"testing"
)

func TestMergeManifest(t *testing.T) {
	t.Parallel()
	const addition = "secrets:\n  # why\n  new: {generate: true}\n"
	const added = "  # why\n  new: {generate: true}\n"
	for own, want := range map[string]string{
		"# mine\nedition: 2": "# mine\nedition: 2\n\nsecrets:\n" + added,
		"{}\n":               "\n\nsecrets:\n" + added,
		"secrets:\n    a: {}  # mine\n\n# next\nfabric: x\n": "secrets:\n    a: {}  # mine\n    # why\n    new: {generate: true}\n\n# next\nfabric: x\n",
		"secrets: # none\nfabric: x\n":                       "secrets: # none\n" + added + "fabric: x\n",
		"secrets: {}\n":                                      "secrets:\n" + added,
		"secrets: [a, b] # mine\nfabric: x\n":                "secrets: # mine\n  a: {}\n  b: {}\n" + added + "fabric: x\n",
		"secrets:\n- a # mine\n- 'b'\n":                      "secrets:\n  a: # mine\n  'b':\n" + added,
		"\ufeffsecrets:\r\n  a:\r\n":                         "\ufeffsecrets:\r\n  a:\r\n" + strings.ReplaceAll(added, "\n", "\r\n"),
		"secrets:\n  a:\n    default: |\n      text\n":       "secrets:\n  a:\n    default: |\n      text\n" + added,

		// These would lose a comment or change a value.
		"secrets: [\n  a, # mine\n]\n":                       "",
		"secrets: &all\n  a: {}\ncollections: *all\n":        "",
		"secrets:\n  a:\n    default: |+\n      x\n\nb: 1\n": "",
		"{fabric: x}\n": "",
	} {
		got, clashes, err := mergeManifest([]byte(own), []byte(addition))
		if string(got) != want || (err != nil) != (want == "") || len(clashes) > 0 {
			t.Errorf("%q gives %q, %v, %v; want %q", own, got, clashes, err, want)
		}
	}
}

// TestAddToEachTemplate checks that the result is a valid project that has all its former lines, and that a second Add is refused.
func TestAddToEachTemplate(t *testing.T) {
	t.Parallel()
	for _, template := range Templates() {
		dir := t.TempDir()
		original, err := Template(template, "mine")
		if err = errors.Join(err, original.Write(dir, false)); err != nil {
			t.Fatal(err)
		}
		files, err := Existing(dir)
		if err != nil {
			t.Fatal(err)
		}
		if original["functions/accounts.ts"] == nil {
			if err := files.Add(dir, "accounts"); template == "tickets" { // it has accounts of its own
				if err == nil || !strings.Contains(err.Error(), "has: collections.accounts;") {
					t.Errorf("tickets: %v", err)
				}
				continue
			} else if err = errors.Join(err, files.Write(dir, true)); err != nil {
				t.Fatal(template, err)
			}
		}
		rest := string(files[ManifestFile])
		for line := range strings.Lines(string(original[ManifestFile])) {
			var found bool
			if _, rest, found = strings.Cut(rest, line); !found {
				t.Fatalf("%s has lost the line %q", template, line)
			}
		}
		if files, err = Existing(dir); err != nil {
			t.Fatal(template, err)
		}
		if err := files.Add(dir, "accounts"); err == nil || !strings.Contains(err.Error(), "roles.signedIn") || !strings.Contains(err.Error(), "web/accounts.ts") {
			t.Errorf("%s, for the second time: %v", template, err)
		}
	}
}

func TestAddRefusesAFunctionInAnotherLanguage(t *testing.T) {
	t.Parallel()
	files := Files{ManifestFile: []byte("edition: 2\n"), "functions/accounts.js": []byte("export default () => 1")}
	if err := files.Add(t.TempDir(), "accounts"); err == nil || !strings.Contains(err.Error(), "functions/accounts.js") || len(files) != 2 {
		t.Errorf("%v, with the files %v", err, files.Names())
	}
	if err := files.Add(t.TempDir(), "acounts"); !errors.Is(err, ErrUnknownAddon) {
		t.Error(err)
	}
}

func TestTemplateWinsOverItsAddon(t *testing.T) {
	t.Parallel()
	const role = "roles:\n  signedIn:\n    workers: {bid: [run]}\n"
	files := Files{addonList: []byte("accounts\n"), ManifestFile: []byte(role), "lib/accounts/settings.ts": []byte("mine")}
	if err := files.includeAddons(); err != nil {
		t.Fatal(err)
	}
	if manifest := string(files[ManifestFile]); !strings.HasPrefix(manifest, role+"  accountKeeper:\n") || string(files["lib/accounts/settings.ts"]) != "mine" ||
		files[addonList] != nil || files["web/accounts.ts"] == nil {
		t.Errorf("%v\n%s", files.Names(), manifest)
	}
}
