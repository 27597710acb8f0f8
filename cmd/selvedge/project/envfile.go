package project

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/textinput"
)

// An env file gives values to the variables of a manifest. A project has to name its file, because a .env that was written for
// another tool must not change what is deployed.

const maxEnvFileBytes = 1 << 20

// loadEnvFileName takes the member envFile out of the definition.
func (l *loader) loadEnvFileName() {
	name := asString(popMember(l.definition, "envFile"))
	if name == "" {
		return
	}
	if l.envFile = cleanPath(name); !filepath.IsLocal(l.envFile) || inContentFolder(l.envFile) {
		l.failf(l.position("envFile"), "envFile must be in the project folder, and outside the folders that are deployed; --env-file reads other files")
	}
}

// Environment returns the lookup for Resolve: getenv, and then the env files, of which a later one wins. Without files, it reads
// the manifest's envFile. It adds the files to p.Inputs, also after an error, and its notices to p.Warnings.
func (p *Project) Environment(files []string, getenv func(name string) string) (func(name string) string, error) {
	entries, missing := map[string]envEntry{}, false
	for _, file := range files {
		absolute, err := filepath.Abs(file)
		if err == nil && p.isPublished(absolute) {
			err = fmt.Errorf("the env file %s would be published with the site; move it out of %s/", file, publicFolder)
		}
		if err == nil {
			p.Inputs = append(p.Inputs, absolute)
			err = readEnvFile(os.Open, file, entries)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(files) == 0 && p.envFile != "" {
		p.Inputs = append(p.Inputs, p.envFile)
		err := readEnvFile(func(string) (*os.File, error) { return os.OpenInRoot(p.Dir, p.envFile) }, filepath.Join(p.Dir, p.envFile), entries)
		if missing = errors.Is(err, fs.ErrNotExist); err != nil && !missing { // version control omits the file
			return nil, err
		}
	}
	lookup := func(name string) string { return cmp.Or(getenv(name), entries[name].text) }
	used := p.usedVariables()
	p.warnAboutEntries(entries, used, getenv)
	unset := slices.DeleteFunc(used, func(name string) bool { return lookup(name) != "" })
	if len(files) == 0 {
		p.warnAboutUnreadEnvFiles(unset)
	}
	if unset = slices.DeleteFunc(unset, func(name string) bool { return name == HostVariable || name == APIVariable || p.hasDevValue(name) }); missing && len(unset) > 0 {
		p.warnf(p.position("envFile"), "%s does not exist, and the environment does not set %s", p.envFile, strings.Join(unset, ", "))
	}
	return lookup, nil
}

// isPublished reports whether the site has a file, given by its absolute path, from the public folder.
func (p *Project) isPublished(file string) bool {
	public, _ := filepath.Abs(filepath.Join(p.Dir, publicFolder)) // after a failure, Rel fails too
	relative, err := filepath.Rel(public, file)
	return err == nil && slices.Contains(p.Inputs, publicFolder+"/"+filepath.ToSlash(relative))
}

// readEnvFile adds the entries of a file, even if some of its lines are malformed.
func readEnvFile(open func(string) (*os.File, error), file string, entries map[string]envEntry) error {
	var data []byte
	f, err := open(file)
	if err == nil {
		defer func() { _ = f.Close() }()
		data, err = io.ReadAll(io.LimitReader(f, maxEnvFileBytes+1))
	}
	if err != nil {
		return fmt.Errorf("cannot read the env file %s: %w", file, causeOf(err))
	}
	if len(data) > maxEnvFileBytes {
		return fmt.Errorf("the env file %s is larger than %d MiB; name a file of NAME=value lines", file, maxEnvFileBytes>>20)
	}
	if data, err = textinput.Strict(file, data); err != nil {
		return err
	}
	found, problems := parseDotenv(file, string(data))
	maps.Copy(entries, found)
	return problems.Err()
}

// usedVariables lists the variables that Resolve looks up.
func (p *Project) usedVariables() []string {
	used := map[string]bool{}
	collect := func(text string, _ []string) string {
		for _, reference := range variablePattern.FindAllString(text, -1) {
			if m := validVariablePattern.FindStringSubmatch(reference); m != nil {
				used[m[1]] = true
			}
		}
		return text
	}
	rewriteExpandable(p.definition, collect)
	rewriteStrings([]any{p.publicConfig, p.secrets}, nil, collect)
	return sortedKeys(used)
}

// warnAboutEntries warns of entries that have less effect than their author may expect.
func (p *Project) warnAboutEntries(entries map[string]envEntry, used []string, getenv func(string) string) {
	for _, name := range used {
		if entry := entries[name]; entry.hasReference && getenv(name) == "" {
			p.Warnings = append(p.Warnings, Problem{entry.Position, "${...} in " + name + " is not expanded; write the value out, or put it in single quotes"})
		}
	}
	for _, name := range []string{"SELVEDGE_URL", "SELVEDGE_FABRIC", "SELVEDGE_CONTEXT", "SELVEDGE_API_KEY"} {
		if entry := entries[name]; entry.text != "" && entry.text != getenv(name) {
			p.Warnings = append(p.Warnings, Problem{entry.Position, name + " in an env file does not configure this command; export it, or use a flag"})
		}
	}
}

// warnAboutUnreadEnvFiles looks for unset variables in the files that other tools read by default.
func (p *Project) warnAboutUnreadEnvFiles(unset []string) {
	for _, name := range []string{".env", ".env.local"} {
		file, entries := filepath.Join(p.Dir, name), map[string]envEntry{}
		p.Inputs = append(p.Inputs, name)
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe would block
			continue
		}
		_ = readEnvFile(os.Open, file, entries) // a file that the project does not name must not stop it
		if found := slices.DeleteFunc(slices.Clone(unset), func(name string) bool { return entries[name].text == "" }); len(found) > 0 {
			p.warnf(Position{File: name}, "it sets %s, but is not read; write \"envFile: %s\" in %s, or use --env-file", strings.Join(found, ", "), name, ManifestFile)
		}
	}
}
