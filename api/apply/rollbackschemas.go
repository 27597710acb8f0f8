package apply

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/validation/widen"
	"github.com/selvedge-db/selvedge/value"
)

// tolerateLaterFields widens the earlier schemas by the fields that later deploys have added, so that the earlier code can update the
// rows that have them. last is the definition of the last apply, whose migrations may have added fields although it failed.
func (r *rollback) tolerateLaterFields(last *contents) {
	for _, name := range sortedKeys(r.want.Collections) {
		c := r.want.Collections[name]
		rule, present := widen.Rule(ruleOf(c.Schema), ruleOf(r.have.Collections[name].Schema))
		rule, planned := widen.Rule(rule, ruleOf(last.Collections[name].Schema))
		if len(present)+len(planned) == 0 {
			continue
		}
		text, err := fabric.ParseSchema(longSchema(c.Schema).With("rule", rule))
		if err == nil {
			c.Schema, err = shortSchema(text)
		}
		if err == nil { // a schema that would exceed its limits returns as it was, and the check of the stored rows reports the effect
			r.want.Collections[name] = c
			r.keepf(kindCollection, name, "its schema also accepts the fields that later deploys added: %s", summarize(append(present, planned...)))
		}
	}
}

func ruleOf(schema value.Value) value.Value {
	rule, _ := longSchema(schema).Get("rule")
	return rule
}
