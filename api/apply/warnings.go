package apply

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// Deploying an application compares its declared objects (collections, roles and so on) with the fabric, and plans a step for each
// difference. This file adds warnings to steps that are valid, but may not do what the author meant.

func (s *step) warnf(format string, args ...any) {
	if text := "warning: " + fmt.Sprintf(format, args...); !slices.Contains(s.Details, text) { // a step runs on the copy too
		s.Details = append(s.Details, text)
	}
}

// warnAboutLocalSteps warns of steps that change unreplicated objects, and so take effect only here. It does nothing unless the
// fabric has other locations, counting those that are still joining.
func (t *target) warnAboutLocalSteps(ctx context.Context, steps []*step, local map[definition.Object]bool) {
	if len(t.locations(ctx)) == 1 {
		return
	}
	localName, hasLocalCollections := t.service.Local().Name, false
	for o := range local {
		hasLocalCollections = hasLocalCollections || o.Kind == kindCollection
	}
	for _, s := range steps {
		if local[s.Object] {
			s.warnf("it is local, so this happens only at %s; apply at the other locations too", localName)
		} else if s.Kind == kindMigration && hasLocalCollections {
			s.warnf("it runs once, and sees the local collections of %s only", localName)
		}
	}
}

// warnAboutMisspellings warns about likely typos in the otherwise valid declaration of a step's object.
func (s *step) warnAboutMisspellings(want *contents) {
	switch s.Kind {
	case kindCollection:
		rule, _ := longSchema(want.Collections[s.Name].Schema).Get("rule")
		s.warnAboutKeywords(rule)
	case kindRole:
		role := want.Roles[s.Name]
		s.warnAboutParameters(objectOf(role.Rows).String(), sortedKeys(role.Memberships))
	}
}

// The keywords of JSON Schema: those whose value is a map of schemas, those whose value is a schema or a list of schemas, and all.
var (
	schemaMapKeywords = strings.Fields("properties patternProperties dependentSchemas dependencies $defs definitions")
	subschemaKeywords = strings.Fields("items prefixItems additionalItems unevaluatedItems contains additionalProperties unevaluatedProperties propertyNames allOf anyOf oneOf not if then else")
	schemaKeywords    = slices.Concat(schemaMapKeywords, subschemaKeywords, strings.Fields(`type enum const required dependentRequired format pattern
		minimum maximum exclusiveMinimum exclusiveMaximum multipleOf minLength maxLength minItems maxItems uniqueItems minContains maxContains
		minProperties maxProperties $ref $id id $schema $comment title description default examples`))
)

// warnAboutKeywords finds misspelt keywords. It only warns, because JSON Schema allows unknown ones, and declarations that were exported
// from an existing fabric (Application.Pull) must stay valid.
func (s *step) warnAboutKeywords(schema value.Value) {
	for _, item := range schema.Items() {
		s.warnAboutKeywords(item)
	}
	for _, m := range schema.Members() {
		switch {
		case slices.Contains(schemaMapKeywords, m.Name):
			for _, property := range m.Value.Members() {
				s.warnAboutKeywords(property.Value)
			}
		case slices.Contains(subschemaKeywords, m.Name):
			s.warnAboutKeywords(m.Value)
		case !slices.Contains(schemaKeywords, m.Name):
			if meant := parse.Nearest(m.Name, schemaKeywords); meant != "" {
				s.warnf("the schema has the unknown keyword %q, which checks nothing; did you mean %q?", m.Name, meant)
			}
		}
	}
}

var ruleParameter = regexp.MustCompile(`\B@\w+`)

// warnAboutParameters finds misspelt parameters in the row-level access rules of a role. A role can define memberships: lists, such as
// @teams, that are looked up in a collection. A rule would silently treat the typo @taems as an ordinary attribute of the caller.
func (s *step) warnAboutParameters(rules string, memberships []string) {
	for _, parameter := range sortedSet(ruleParameter.FindAllString(rules, -1)) {
		name := parameter[1:]
		if meant := parse.Nearest(name, memberships); meant != "" && name != "user" && !slices.Contains(memberships, name) {
			s.warnf("%s is an attribute of the caller; did you mean the membership @%s?", parameter, meant)
		}
	}
}
