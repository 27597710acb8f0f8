package released

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// A new release of the TypeScript client must not break programs written for an earlier one. This file describes its API as facts:
// short statements, such as "argument 1 string", about a subject, which is an exported name or method. BreakingChanges compares them
// with the recorded facts of an earlier release.
//
// `make test` runs without Node.js, so there is no compiler to ask. This file reads declarations by the layout that the client's
// sources have: a declaration begins in the first column, and a member of a class is indented by two spaces. A declaration that
// it cannot read causes an error or a missing fact, so the comparison does not pass by accident.

var (
	tsComment  = regexp.MustCompile(`(?ms)^ */\*.*?\*/|(?:^| )// [^\n]*`)
	tsInternal = regexp.MustCompile(`(?m)^ */\*\* @internal.*\n.*\n`)
	tsReexport = regexp.MustCompile(`(?m)^export (type )?\{([^}]*)\} from '\./(\w+)\.js'`)
	tsExport   = regexp.MustCompile(`(?m)^export (?:async )?(function|class|interface|type|const)\*? (\w+)((?:.*\n)(?:(?:[ })].*)?\n)*)`)
	tsMember   = regexp.MustCompile(`(?m)^  (?:(?:async\*?|readonly|override|get) )*\*?((?:static |set )?(?:\w+|\[[\w.]+\]))([<(:?]| =)`)
	tsProperty = regexp.MustCompile(`^(?:readonly )?(\w+)\??:`)
	tsInput    = regexp.MustCompile(`(Options|Credentials|Levels|Events)$`) // interfaces that programs fill in
)

// TypeScriptAPI returns the facts about the declarations that the entry files of a folder export or re-export. Facts that are added with
// require say what a caller must supply.
func TypeScriptAPI(folder fs.FS, entries ...string) (Facts, error) {
	facts := Facts{}
	for _, entry := range entries {
		text, err := readTypeScript(folder, entry)
		if err != nil {
			return nil, err
		}
		for _, d := range tsExport.FindAllStringSubmatch(text, -1) {
			facts.addDeclaration(entry+" "+d[2], d[1], d[3])
		}
		for _, from := range tsReexport.FindAllStringSubmatch(text, -1) {
			if err := facts.addReexports(folder, entry, from[3], splitTopLevel(from[2], ","), from[1] != ""); err != nil {
				return nil, err
			}
		}
	}
	return facts, nil
}

func readTypeScript(folder fs.FS, module string) (string, error) {
	text, err := fs.ReadFile(folder, module+".ts")
	return tsComment.ReplaceAllString(tsInternal.ReplaceAllStringFunc(string(text), keepConstructor), ""), err
}

// keepConstructor drops a member that is marked @internal. A constructor is renamed to "internal" instead, because its parameters can declare
// public properties, which addClass still has to find.
func keepConstructor(internal string) string {
	if _, parameters, ok := strings.Cut(internal, "  constructor("); ok {
		return "  internal(" + parameters
	}
	return ""
}

func (f Facts) addReexports(folder fs.FS, entry, module string, names []string, onlyTypes bool) error {
	text, err := readTypeScript(folder, module)
	if err != nil {
		return err
	}
	declarations := tsExport.FindAllStringSubmatch(text, -1)
	for _, name := range names {
		name, onlyType := strings.CutPrefix(name, "type ")
		subject := entry + " " + name
		for _, d := range declarations {
			if d[2] == name {
				f.addDeclaration(subject, d[1], d[3])
			}
		}
		if f[subject] == nil {
			return fmt.Errorf("%s.ts exports %s, and no line of %s.ts begins its declaration", entry, name, module)
		}
		if !onlyTypes && !onlyType {
			f.add(subject, "exists at run time")
		}
	}
	return nil
}

// addDeclaration adds the facts of what follows the name of a declaration.
func (f Facts) addDeclaration(subject, kind, text string) {
	f.add(subject, kind)
	if kind == "function" {
		f.addCallable(subject, text)
		return
	}
	if strings.HasPrefix(text, "<") {
		text = text[bracketEnd(text):]
	}
	if kind == "type" {
		f.addType(subject, "", strings.TrimPrefix(text, " ="), false)
		return
	}
	head, body := cutTopLevel(text, "{")
	for _, clause := range splitTopLevel(head, ",") {
		f.add(subject, "is "+strings.TrimPrefix(strings.TrimPrefix(clause, "extends "), "implements "))
	}
	switch kind {
	case "interface":
		f.addType(subject, "", "{"+body, tsInput.MatchString(subject))
	case "class":
		f.addClass(subject, body)
	}
}

func (f Facts) addClass(subject, body string) {
	for _, at := range tsMember.FindAllStringSubmatchIndex(body, -1) {
		name, rest := body[at[2]:at[3]], body[at[4]:]
		if rest[0] != '(' && rest[0] != '<' {
			line, _, _ := strings.Cut(rest, "\n")
			f.add(subject, "."+name+" "+declaredType(line))
			continue
		}
		if name != "internal" {
			f.addCallable(subject+"."+name, rest)
		}
		if name == "internal" || name == "constructor" {
			for _, parameter := range splitTopLevel(rest[1:bracketEnd(rest)-1], ",") {
				if property, ok := strings.CutPrefix(parameter, "readonly "); ok {
					name, rest := cutTopLevel(property, ":")
					f.add(subject, "."+name+" "+declaredType(":"+rest))
				}
			}
		}
	}
}

// declaredType returns the type in ": T = x". For " = x" it describes the
// initial value, from which the compiler infers the type.
func declaredType(text string) string {
	declared, initial := cutTopLevel(strings.TrimPrefix(text, "?"), " = ")
	if declared == "" {
		return "like " + initial
	}
	return strings.TrimPrefix(declared, ": ")
}

// addCallable adds the parameters by position and the result. The facts of overloads add up.
func (f Facts) addCallable(subject, text string) {
	if strings.HasPrefix(text, "<") {
		text = text[bracketEnd(text):]
	}
	f.add(subject, "callable")
	end := bracketEnd(text)
	for i, parameter := range splitTopLevel(text[1:end-1], ",") {
		position := fmt.Sprint("argument ", i+1)
		declared, initial := cutTopLevel(parameter, " = ")
		name, kind := cutTopLevel(declared, ":")
		switch {
		case kind != "":
		case strings.HasPrefix(name, "{"): // the compiler takes the members and their types from the defaults
			kind = strings.ReplaceAll(name, " = ", "?: like ")
		default:
			kind = "like " + initial
		}
		f.addType(subject, position, kind, true)
		if initial == "" && !strings.HasSuffix(name, "?") && !strings.HasPrefix(name, "...") {
			f.require(subject, position)
		}
	}
	result, _, _ := strings.Cut(text[end:], "\n")
	if result, ok := strings.CutPrefix(result, ": "); ok {
		if strings.HasPrefix(result, "{") {
			f.addType(subject, "result", result[:bracketEnd(result)], false)
			return
		}
		result, _ = cutTopLevel(result, " {")
		f.add(subject, "result "+result)
	}
}

// addType adds the facts of a type. Unions may gain alternatives and objects may
// gain members, but new members of an input must be optional.
func (f Facts) addType(subject, path, text string, input bool) {
	for _, alternative := range splitTopLevel(text, "|") {
		for _, part := range splitTopLevel(alternative, "&") {
			if !strings.HasPrefix(part, "{") {
				f.add(subject, path+" "+strings.Join(strings.Fields(part), " "))
				continue
			}
			end := bracketEnd(part)
			for _, member := range splitTopLevel(part[1:end-1], ",\n;") {
				f.addMember(subject, path+strings.TrimSpace(part[end:]), member, input)
			}
		}
	}
}

func (f Facts) addMember(subject, path, text string, input bool) {
	found := tsProperty.FindStringSubmatch(text)
	if found == nil { // a method or an index signature
		f.add(subject, path+" "+text)
		return
	}
	path += "." + found[1]
	f.addType(subject, path, text[len(found[0]):], input)
	switch {
	case strings.HasSuffix(found[0], "?:"):
	case input:
		f.require(subject, path)
	default:
		f.add(subject, path+" always")
	}
}

// depthChange is 1 for a bracket that opens and -1 for one that closes.
func depthChange(text string, i int) int {
	switch {
	case strings.IndexByte("([{<", text[i]) >= 0:
		return 1
	case strings.IndexByte(")]}", text[i]) >= 0, text[i] == '>' && (i == 0 || text[i-1] != '='):
		return -1
	}
	return 0
}

// bracketEnd returns the position after the bracket that closes the first one.
func bracketEnd(text string) int {
	depth := 0
	for i := range len(text) {
		if depth += depthChange(text, i); depth == 0 {
			return i + 1
		}
	}
	return len(text)
}

// cutTopLevel cuts at the first separator that is outside of brackets.
func cutTopLevel(text, separator string) (before, after string) {
	depth := 0
	for i := range len(text) {
		if depth == 0 && strings.HasPrefix(text[i:], separator) {
			return text[:i], text[i+len(separator):]
		}
		depth += depthChange(text, i)
	}
	return text, ""
}

// splitTopLevel cuts at each of the separators outside of brackets, and drops what is blank.
func splitTopLevel(text, separators string) (parts []string) {
	depth, begin := 0, 0
	for i := range len(text) + 1 {
		if i < len(text) && (depth > 0 || strings.IndexByte(separators, text[i]) < 0) {
			depth += depthChange(text, i)
			continue
		}
		if part := strings.TrimSpace(text[begin:i]); part != "" {
			parts = append(parts, part)
		}
		begin = i + 1
	}
	return parts
}
