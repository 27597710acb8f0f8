package project

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDotenvSyntax(t *testing.T) {
	t.Parallel()
	for text, want := range (texts{
		"A=b": "b", "# it's\n\n  export\tA = b c  # d\nB": "b c", "A=a#b=$c": "a#b=$c", "A= # none": "", "A=1\nA=2": "2", "A: b": "b", "A=it's": "it's",
		`A="a # \"b\"\n\\n\d" # c`: "a # \"b\"\n\\n\\d", `A='C:\new\'`: `C:\new\`, "A=`'\"`": `'"`, "A=\"x\r\nB=y\"\r\n": "x\nB=y", "B=1\rA=2": "2",
		"\ufeffA=ä": "ä", "\xff\xfeA\x00=\x00\xe4\x00\r\x00\n\x00": "ä", "\xfe\xff\x00A\x00=\x00\xe4": "ä", strings.Repeat("B=1\n", 5000) + "A=z": "z",
	}) {
		entries := map[string]envEntry{}
		if err := readEnvFile(os.Open, filepath.Join(writeProject(t, texts{"e": text}), "e"), entries); err != nil || entries["A"].text != want {
			t.Errorf("%.60q: got %q, %v; want %q", text, entries["A"].text, err, want)
		}
	}
	_, problems := parseDotenv("e", "A='1\n2'\nsecret words\nB='x' secret\nC=\"secret")
	if len(problems) != 3 || problems[0].Line != 3 || problems[2].Line != 5 || strings.Contains(problems.Error(), "secret") {
		t.Error(problems)
	}
}

func FuzzDotenv(f *testing.F) {
	f.Add("export A='b' # c\r\nB=\"\\\n")
	f.Fuzz(func(t *testing.T, text string) {
		parseDotenv("e", text)
		entries, problems := parseDotenv("e", `A="`+strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\r", `\r`).Replace(text)+`"`)
		if len(problems) > 0 || entries["A"].text != text {
			t.Fatalf("got %q, %v", entries["A"].text, problems)
		}
	})
}

func TestEnvFiles(t *testing.T) {
	t.Parallel()
	const manifest, named = "functions: {f: {code: x, hosts: ['${MAIL_HOST:-fallback}']}}\n", "envFile: .env"
	for _, c := range []struct{ member, dotenv, flags, exported, want, warning string }{
		{member: named, dotenv: "MAIL_HOST=own", want: "own"},
		{member: named, dotenv: "MAIL_HOST=own", exported: "shell", want: "shell"},
		{member: named, dotenv: "MAIL_HOST=own", flags: "first second empty", want: "second"},
		{member: named, dotenv: "MAIL_HOST=own", flags: "empty", want: "fallback"},
		{member: named, dotenv: "MAIL_HOST=${B}", want: "${B}", warning: ".env:1: ${...} in MAIL_HOST"},
		{member: named, dotenv: "SELVEDGE_URL=x", want: "fallback", warning: "does not configure"},
		{member: "envFile: typo", want: "fallback", warning: "typo does not exist"},
		{member: "envFile: typo", exported: "shell", want: "shell"},
		{dotenv: "not an entry\nMAIL_HOST=own", want: "fallback", warning: ".env: it sets MAIL_HOST, but is not read"},
		{dotenv: "MAIL_HOST=own", exported: "shell", want: "shell"},
		{dotenv: "OTHER=1", want: "fallback"},
	} {
		p := load(t, texts{ManifestFile: manifest + c.member, ".env": c.dotenv, "first": "MAIL_HOST=first", "second": "MAIL_HOST=second", "empty": ""})
		var files []string
		for name := range strings.FieldsSeq(c.flags) {
			files = append(files, filepath.Join(p.Dir, name))
		}
		lookup, err := p.Environment(files, func(name string) string { return texts{"MAIL_HOST": c.exported}[name] })
		must(t, err)
		if got, _, err := p.Resolve(lookup); !strings.Contains(string(got), `"`+c.want+`"`) || strings.Contains(string(got), "envFile") {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
		if c.warning != "" {
			wantWarnings(t, p, c.warning)
		} else {
			wantWarnings(t, p)
		}
	}
	for _, file := range []string{"../.env", "public/prod.env"} {
		wantProblems(t, writeProject(t, texts{ManifestFile: "envFile: " + file}), "envFile must be")
	}
}

func TestEnvFileOfAFlagIsNotPublished(t *testing.T) {
	t.Parallel()
	p := load(t, texts{ManifestFile: "{}", "public/prod.env": "A=1"})
	_, err := p.Environment([]string{filepath.Join(p.Dir, "public", "prod.env")}, func(string) string { return "" })
	if err == nil || !strings.Contains(err.Error(), "would be published") {
		t.Errorf("got %v", err)
	}
}

func TestEnvFilesAreWatched(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{nil, {filepath.Join(t.TempDir(), ".env")}} {
		p := load(t, texts{ManifestFile: "envFile: .vars"})
		if _, err := p.Environment(flags, func(string) string { return "" }); (err != nil) != (flags != nil) {
			t.Errorf("a missing file with the flags %q gives %v", flags, err)
		}
		before := Scan(p.Dir, p.Inputs)
		must(t, os.WriteFile(append(flags, filepath.Join(p.Dir, ".vars"))[0], []byte("A=1"), 0o600))
		if maps.Equal(before, Scan(p.Dir, p.Inputs)) {
			t.Errorf("with the flags %q, the new file is not noticed", flags)
		}
	}
}

func TestTemplatesNameTheirEnvFile(t *testing.T) {
	t.Parallel()
	for _, name := range Templates() {
		files, err := Template(name, "app")
		if must(t, err); !strings.Contains(string(files[ManifestFile]), "\nenvFile: .env\n") || !strings.Contains(string(files[".gitignore"]), "\n.env\n") {
			t.Errorf("the template %s does not name .env, or does not ignore it", name)
		}
	}
}

func TestDevEnvRefusesVariablesThatItCannotSet(t *testing.T) {
	t.Parallel()
	for _, name := range []string{HostVariable, APIVariable, IssuerVariable} {
		_, err := LoadOutline(writeProject(t, texts{ManifestFile: "devEnv: {" + name + ": mine}"}))
		if err == nil || !strings.Contains(err.Error(), "provides "+name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
