package functions

import (
	"regexp"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
)

var (
	// codeToken matches a comment, a string, a word, or an operator.
	codeToken = regexp.MustCompile("(?s)//[^\n]*|/\\*.*?\\*/|\"(?:[^\"\\\\]|\\\\.)*\"|'(?:[^'\\\\]|\\\\.)*'|`(?:[^`\\\\]|\\\\.)*`|[\\w$]+|=>|&&|\\|\\||\\S")
	// A slash may begin a regular expression, in which quotes mean nothing.
	branchToken = regexp.MustCompile(`^(if|else|for|while|do|case|default|catch|function|return|throw|=>|&&|\|\||\?|/)$`)
	writeMethod = regexp.MustCompile(`^(db\.(insert|upsert|update|replace|remove)|kv\.(set|remove))\($`)
)

// literalWrites returns the collections that code writes by name, in groups. A call that gets through the first write of a group goes
// on to the others, because they are statements of one block with no branch between them. It returns nothing for code that catches errors.
func literalWrites(source string) (groups [][]string) {
	var tokens []string
	for _, t := range codeToken.FindAllString(source, -1) {
		if t == "catch" {
			return nil
		}
		if len(t) == 1 || t[0] != '/' {
			tokens = append(tokens, t)
		}
	}
	depth, groupDepth := 0, -1 // of braces; no group is open at -1
	conditional := false       // a branch without braces may cover this statement
	for i, t := range tokens {
		switch {
		case t == "{":
			depth++
			conditional = conditional && tokens[i-1] != ")" && tokens[i-1] != "=>" && tokens[i-1] != "else"
		case t == "}":
			if depth--; depth < groupDepth {
				groupDepth = -1
			}
		case t == ";":
			conditional = false
		case branchToken.MatchString(t):
			conditional, groupDepth = true, -1
		case i >= 5 && t == "," && len(tokens[i-1]) > 2 && (tokens[i-1][0] == '"' || tokens[i-1][0] == '\'') &&
			writeMethod.MatchString(tokens[i-5]+tokens[i-4]+tokens[i-3]+tokens[i-2]):
			if depth != groupDepth {
				groups = append(groups, nil)
			}
			name := tokens[i-1]
			groups[len(groups)-1] = append(groups[len(groups)-1], name[1:len(name)-1])
			if groupDepth = depth; conditional {
				groupDepth = -1
			}
		}
	}
	return groups
}

var readsTrigger = regexp.MustCompile(`\b(trigger|stream)\b`)

// checkScopes refuses code with a write that would be refused whenever it is reached.
func (f Verbs) checkScopes(c *api.Call, d *DeployRequest) error {
	if !c.Fabric.Schema().HasPlaced() || d.Language == function.WebAssembly {
		return nil
	}
	for _, group := range literalWrites(d.Source) {
		var global, placed string
		for _, name := range group {
			if coll, ok := c.Fabric.Collection(name); ok && coll.Placement != nil {
				placed = name
			} else if ok {
				global = name
			}
		}
		if global != "" && placed != "" && !d.Action {
			return twoScopesError(describeWrite(global, ""), "the placed "+errcode.Quote(placed))
		}
		if global != "" && !readsTrigger.MatchString(d.Source) { // otherwise the write may be meant for calls only
			if err := f.checkGlobalWrite(c, d, global); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkGlobalWrite refuses a function whose trigger keeps it from writing a global collection.
func (f Verbs) checkGlobalWrite(c *api.Call, d *DeployRequest, collection string) error {
	if d.ScheduleIn == function.InRegions {
		return api.Fail(api.WrongScope, "the schedule runs in each region, so it cannot write %s", describeWrite(collection, "")).
			WithHelp("Write to a placed collection, or write the global one in another function.")
	}
	if p := scope.Placement(c.Fabric, d.Stream); p != nil {
		for _, info := range f.service.Scopes.Resolver(c).Regions {
			if p.Includes(info.Name) && info.Outside != region.Forward {
				return policyError(info.Name, describeWrite(collection, ""))
			}
		}
	}
	return nil
}
