// Package released checks that this source tree is backward compatible with the public interfaces of earlier releases.
//
// Each interface, or surface (replies, the OpenAPI document, commands, the two clients), is reduced to Facts: short statements about
// subjects. For example, the subject "GET /version" has the fact ".version string". The facts recorded at a release must stay true, so
// additions pass, and a removal or a change of type fails. A requirement, such as a mandatory parameter, is the reverse: it may go
// away, but a recorded subject must not gain one.
//
// Not guaranteed: meanings. A JSON member that keeps its type and holds something else passes.
package released

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// Facts has the statements about each subject.
type Facts map[string]map[string]bool

// requirementPrefix is the prefix of the facts that say what a caller must supply.
const requirementPrefix = "requires "

func (f Facts) add(subject, fact string) {
	if f[subject] == nil {
		f[subject] = map[string]bool{}
	}
	f[subject][strings.TrimSpace(fact)] = true
}

func (f Facts) require(subject, what string) { f.add(subject, requirementPrefix+what) }

// BreakingChanges returns a sorted list of what would break a program that relied on the recorded facts.
func BreakingChanges(recorded, today Facts) (breaks []string) {
	for subject, facts := range recorded {
		if today[subject] == nil {
			breaks = append(breaks, subject+": is gone")
			continue
		}
		for fact := range facts {
			if !strings.HasPrefix(fact, requirementPrefix) && !isStillTrue(fact, today[subject]) {
				breaks = append(breaks, subject+": lost "+fact)
			}
		}
		for fact := range today[subject] {
			if strings.HasPrefix(fact, requirementPrefix) && !facts[fact] {
				breaks = append(breaks, subject+": newly "+fact)
			}
		}
	}
	slices.Sort(breaks)
	return breaks
}

// Check compares one surface with its recording in the folder of each release,
// and lists the breaks that corrections.txt there does not name. observe
// returns the current facts for a release.
func Check(releases fs.FS, file string, observe func(release string) (Facts, error)) (breaks []string, err error) {
	folders, err := fs.ReadDir(releases, ".")
	if err != nil {
		return nil, err
	}
	for _, folder := range folders {
		release := folder.Name()
		recording, errRecording := fs.ReadFile(releases, release+"/"+file)
		corrections, errCorrections := fs.ReadFile(releases, release+"/corrections.txt")
		today, errToday := observe(release)
		if err := errors.Join(errRecording, errCorrections, errToday); err != nil {
			return nil, err
		}
		recorded := Parse(string(recording))
		if len(recorded) == 0 {
			return nil, fmt.Errorf("%s of %s records nothing", file, release)
		}
		for _, broken := range BreakingChanges(recorded, today) {
			if !slices.Contains(strings.Split(string(corrections), "\n"), broken) {
				breaks = append(breaks, "programs of "+release+" break: "+broken)
			}
		}
	}
	return breaks, nil
}

// untypedSuffix is the suffix of the fact about a JSON member that was null. The recording
// cannot know its type, so the member only has to be present.
const untypedSuffix = " present"

func isStillTrue(fact string, today map[string]bool) bool {
	if member, ok := strings.CutSuffix(fact, untypedSuffix); ok {
		for other := range today {
			if strings.HasPrefix(other, member+" ") {
				return true
			}
		}
	}
	return today[fact]
}

// String returns the text of a recording: blocks of subjects, each followed by
// the indented facts that they share.
func (f Facts) String() string {
	subjects := map[string][]string{}
	var blocks []string
	for _, subject := range slices.Sorted(maps.Keys(f)) {
		block := "\t" + strings.Join(slices.Sorted(maps.Keys(f[subject])), "\n\t") + "\n"
		if subjects[block] == nil {
			blocks = append(blocks, block)
		}
		subjects[block] = append(subjects[block], subject)
	}
	var text strings.Builder
	for _, block := range blocks {
		text.WriteString(strings.Join(subjects[block], "\n") + "\n" + block)
	}
	return text.String()
}

// Parse reads what String wrote.
func Parse(text string) Facts {
	f := Facts{}
	var subjects []string
	inFacts := false
	for line := range strings.Lines(text) {
		fact, indented := strings.CutPrefix(strings.TrimRight(line, "\r\n"), "\t")
		switch {
		case indented:
			for _, subject := range subjects {
				f.add(subject, fact)
			}
		case inFacts:
			subjects = []string{fact}
		default:
			subjects = append(subjects, fact)
		}
		inFacts = indented
	}
	return f
}
