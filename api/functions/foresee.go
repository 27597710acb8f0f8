package functions

import (
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

var (
	// codeToken matches a comment, a string, a word, or an operator.
	codeToken = regexp.MustCompile("(?s)//[^\n]*|/\\*.*?\\*/|\"(?:[^\"\\\\]|\\\\.)*\"|'(?:[^'\\\\]|\\\\.)*'|`(?:[^`\\\\]|\\\\.)*`|[\\w$]+|=>|&&|\\|\\||\\S")
	// A slash may begin a regular expression, in which quotes mean nothing.
	branchToken = regexp.MustCompile(`^(if|else|for|while|do|case|default|catch|function|return|throw|=>|&&|\|\||\?|/)$`)
	writeMethod = regexp.MustCompile(`^(db\.(insert|upsert|increment|update|replace|remove)|kv\.(set|remove))\($`)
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

var (
	readsTrigger = regexp.MustCompile(`\b(trigger|stream)\b`)
	handlerHead  = regexp.MustCompile(`^\s*export default\s*(function\s*\w*\s*)?\(\w+,\s*db\b[^)]*\)\s*(=>\s*)?\{`)
)

// isStraightLine reports whether code is one handler without branches or inner functions, so that each call reaches all its writes.
func isStraightLine(source string) bool {
	head, previous := handlerHead.FindString(source), ""
	for _, t := range codeToken.FindAllString(source[len(head):], -1) {
		if branchToken.MatchString(t) || t == "break" || t == "class" || previous == ")" && t == "{" {
			return false
		}
		previous = t
	}
	return head != ""
}

// checkScopes refuses code of which no call can succeed.
func checkScopes(c *api.Call, d *DeployRequest) error {
	if !c.Fabric.Schema().HasPlaced() || d.Action || !isStraightLine(d.Source) {
		return nil
	}
	for _, group := range literalWrites(d.Source) {
		if _, err := checkOneScope(c, group); err != nil {
			return err
		}
	}
	return nil
}

// checkOneScope refuses a group of global and placed collections. It returns a global one, if there is any.
func checkOneScope(c *api.Call, group []string) (global string, err error) {
	placed := ""
	for _, name := range group {
		if coll, ok := c.Fabric.Collection(name); ok && coll.Placement != nil {
			placed = name
		} else if ok {
			global = name
		}
	}
	if global != "" && placed != "" {
		err = twoScopesError(describeWrite(global, ""), "the placed "+errcode.Quote(placed))
	}
	return global, err
}

// ScopeWarnings names what shards and regions are likely to refuse or change in a function. The text alone cannot tell whether a call gets there.
func (f Verbs) ScopeWarnings(c *api.Call, d DeployRequest) (warnings []string) {
	if !c.Fabric.Schema().HasPlaced() {
		return nil
	}
	if d.Schedule != "" && (d.ScheduleIn == "" || d.ScheduleIn == function.Auto) {
		warnings = append(warnings, splitWarning(d.Name))
	}
	if d.Language == function.WebAssembly {
		return warnings
	}
	d.Source = d.databaseCode()
	if d.ScheduleIn == function.Once && !d.Action && writesScannedRows(c, d.Source) {
		warnings = append(warnings, d.Name+" may fail, because it runs once and can write only one region or shard: set scheduleIn to regions to run it in each")
	}
	if d.ScheduleIn == function.InRegions && sendsOut.MatchString(d.Source) && !namesPlacedCollection(c, d.Source) {
		warnings = append(warnings, d.Name+" names no placed collection, so every region and shard may send the same messages and requests: set scheduleIn to once unless each should")
	}
	for _, group := range literalWrites(d.Source) {
		global, err := checkOneScope(c, group)
		if d.Action {
			err = nil
		}
		if err == nil && global != "" && !readsTrigger.MatchString(d.Source) { // otherwise the write may be meant for calls only
			err = f.checkGlobalWrite(c, &d, global)
		}
		if err != nil {
			return append(warnings, d.Name+" may fail: "+api.AsError(err).Message)
		}
	}
	return warnings
}

var (
	queryLoop = regexp.MustCompile(`(?is)\bFOR\s+\w+\s+IN\s+(\w+)`)
	sendsOut  = regexp.MustCompile(`\b(publish|request|fetch)\(`)
)

func namesPlacedCollection(c *api.Call, source string) bool {
	return slices.ContainsFunc(c.Fabric.Schema().All(), func(coll *fabric.Collection) bool {
		return coll.Placement != nil && strings.Contains(source, coll.Name)
	})
}

// writesScannedRows reports whether code loops over a placed collection, and changes its rows.
func writesScannedRows(c *api.Call, source string) bool {
	return slices.ContainsFunc(queryLoop.FindAllStringSubmatch(source, -1), func(match []string) bool {
		if coll, ok := c.Fabric.Collection(match[1]); !ok || coll.Placement == nil {
			return false
		}
		inQuery := regexp.MustCompile(`(?i:\b(UPDATE|REPLACE|REMOVE)\s[^;]*?\bIN)\s+` + match[1] + `\b`)
		return inQuery.MatchString(source) || slices.Contains(slices.Concat(literalWrites(source)...), match[1])
	})
}

// checkGlobalWrite refuses a function whose trigger keeps it from writing a global collection.
func (f Verbs) checkGlobalWrite(c *api.Call, d *DeployRequest, collection string) error {
	if d.ScheduleIn == function.InRegions && namesPlacedCollection(c, d.Source) {
		return api.Fail(api.WrongScope, "the schedule runs in each region, so it cannot write %s", describeWrite(collection, "")).
			WithHelp("Write to a placed collection, or write the global one in another function.")
	}
	if p := scope.Placement(c.Fabric, d.Stream); p != nil {
		for _, info := range f.service.Scopes.Resolver(c).Regions {
			if p.Includes(info.Name) && !info.Releases(region.RowData) {
				return policyError(info.Name, describeWrite(collection, ""))
			}
		}
	}
	return nil
}
