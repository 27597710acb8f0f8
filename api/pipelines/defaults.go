package pipelines

import (
	"cmp"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// A deployment appends the defaults of the fabric's edition to a program as annotations. The stored text then decides alone, so a
// running pipeline never changes under its state.

// defaults has the values of annotations by their row of the edition. A missing one is not added.
type defaults map[edition.Default]string

func laterDefaults() defaults {
	return defaults{edition.PipelineLanguage: "2", edition.PipelineIdle: "10 sec", edition.PipelineLate: "fault"}
}

// WithDefaults returns a program with the defaults of an edition for what it leaves open.
func WithDefaults(text string, e edition.Edition) string {
	chosen := defaults{}
	for d, setting := range laterDefaults() {
		if e.Has(d) {
			chosen[d] = setting
		}
	}
	return chosen.addTo(text)
}

// WithFirstDefaults returns a stored program in a form that means the same in every edition.
func WithFirstDefaults(text string) string {
	return defaults{edition.PipelineLanguage: "1", edition.PipelineIdle: "0 sec", edition.PipelineLate: "drop"}.addTo(text)
}

// addTo leaves an invalid program to the deployment, which reports its error.
func (d defaults) addTo(text string) string {
	added := pipeline.ReadAdditions(text)
	if len(d) == 0 && added.Settings == (pipeline.Settings{}) {
		return text
	}
	before := added.Settings
	added.Settings = pipeline.Settings{}
	own := pipeline.ReadOutline(added.AddTo(text))
	if !own.Parsed {
		return text
	}
	// An earlier addition stays, unless the author has since written that annotation.
	if own.OpenLanguage {
		added.Language = cmp.Or(before.Language, d[edition.PipelineLanguage])
	}
	if plan, err := pipelinerunner.Compile(added.AddTo(text)); err == nil {
		if plan.NeedsIdle() != nil {
			added.Idle = cmp.Or(before.Idle, d[edition.PipelineIdle])
		}
		if plan.NeedsOnLate() {
			added.OnLate = cmp.Or(before.OnLate, d[edition.PipelineLate])
		}
	}
	return added.AddTo(text)
}

// OpenDefault is a setting that a stored program leaves to the edition of its next deployment.
type OpenDefault struct {
	Default edition.Default
	Effect  string // of the later default
}

// OpenDefaults lists the settings that a stored program leaves open.
func OpenDefaults(text string) (open []OpenDefault) {
	next := laterDefaults().addTo(text)
	has, gets := pipeline.ReadAdditions(text), pipeline.ReadAdditions(next)
	if gets.Language != has.Language {
		open = append(open, OpenDefault{edition.PipelineLanguage, languageEffect(text, next)})
	}
	if gets.Idle != has.Idle {
		open = append(open, OpenDefault{edition.PipelineIdle, "it waits " + gets.Idle + " for an input that pauses, unless it has `@App:idle`"})
	}
	if gets.OnLate != has.OnLate {
		open = append(open, OpenDefault{edition.PipelineLate, "its late events become faults, unless it has `@App:onLate('drop')`"})
	}
	return open
}

func languageEffect(text, next string) string {
	effects := []string{"it gets language 2, unless it has `@App:language('1')`"}
	old, err := pipelinerunner.Compile(text)
	if err != nil {
		return effects[0]
	}
	effects = append(effects, old.Program.LanguageDifferences()...)
	if plan, err := pipelinerunner.Compile(next); err == nil {
		if lost := old.LostStates(plan); len(lost) > 0 {
			effects = append(effects, "the windows and totals of "+strings.Join(lost, ", ")+" begin again")
		}
	}
	return strings.Join(effects, "; ")
}
