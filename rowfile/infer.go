package rowfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// inference chooses the types of a table's columns. It works from one profile per column, which counts the values by their
// lexical kind. For example, "1,5" is commaDecimal, "1.234,5" is commaGrouped, "1,234,567" is commaGroups, the ambiguous
// "1,234" is commaOrGroup, and "01067" is a digitCode. A kindSet is a bit set of these kinds.
type inference struct {
	options       Options
	dates         *dateFormat
	delimiter     byte
	ignoredQuotes quoteLevel // quotes up to this level carry no information about types
	decimalOption byte       // the decimal sign of the options, or 0
	tableDecimal  byte       // the decimal sign of the columns whose values prove one; 0 if there are none, or they disagree
}

// typeChoice is the inferred type of a column, with any warning for the user.
type typeChoice struct {
	kind    columnType
	topic   string // identifies the warning, independently of its counts
	warning string
}

func (c typeChoice) warnf(format string, args ...any) typeChoice {
	c.topic, c.warning = format, fmt.Sprintf(format, args...)
	return c
}

func (e example) String() string { return fmt.Sprintf("%q in line %d", e.text, e.line) }

// newInference returns the inference for a table and a profile of each column. Quotes are forced if the field contains the
// delimiter, and otherwise optional. The inference ignores quotes if the header and all values have them, because some programs
// quote every field.
func newInference(t *tableTally, o Options, headerQuoted bool) (inference, []profile) {
	inf := inference{options: o, dates: t.dates, delimiter: t.delimiter}
	if o.Decimal != "" {
		inf.decimalOption = o.Decimal[0]
	}
	if !t.hasUnquoted && (headerQuoted || o.AutoTypes) {
		inf.ignoredQuotes = optionalQuotes
	} else if !t.hasOptionalQuotes || inf.decimalOption != 0 {
		inf.ignoredQuotes = forcedQuotes
	}
	profiles := make([]profile, len(t.columns))
	var seenKinds kindSet
	for i, column := range t.columns {
		if profiles[i] = column.profile(inf.ignoredQuotes); profiles[i].hasOnly(numberKinds) && !inf.mayBeLists(profiles[i]) {
			seenKinds |= profiles[i].kinds
		}
	}
	inf.tableDecimal = decimalSignOf(seenKinds, hasDecimalPoint, hasDecimalComma)
	return inf, profiles
}

// decimalSignOf returns '.' if kinds overlaps only the set point, ',' if it overlaps only the set comma, and otherwise 0.
func decimalSignOf(kinds, point, comma kindSet) byte {
	switch {
	case kinds&point != 0 && kinds&comma == 0:
		return '.'
	case kinds&comma != 0 && kinds&point == 0:
		return ','
	}
	return 0
}

// mayBeLists reports whether the commas in a column may separate list items, as "1,5" may in a comma-separated file.
func (inf inference) mayBeLists(p profile) bool {
	return inf.delimiter == ',' && inf.ignoredQuotes != optionalQuotes && p.hasAny(1<<commaDecimal) && !p.hasAny(1<<commaGrouped)
}

// choose returns the type of the named column: the declared one, or else one inferred from its values. AutoTypes is the option
// --types auto, which gives each column a single type. A strict type rejects the rows that do not fit it.
func (inf inference) choose(name string, p profile) typeChoice {
	if declared := inf.options.Types[name]; declared != "" {
		return typeChoice{kind: inf.declaredType(declared, p)}
	}
	text := typeChoice{kind: columnType{name: Text}}
	dates, _ := p.count(1 << localDate)
	switch {
	case name == "_key" || inf.options.Prefix[name] != "" || inf.options.AutoTypes && strings.HasPrefix(name, "_"):
		return text
	// p.dates counts the values that fit --date-format, and dates those that look like a date such as 31.01.2024.
	case p.dates > 0 && (p.dates == p.total || 2*dates >= p.total):
		return typeChoice{kind: columnType{name: Date, strict: inf.options.AutoTypes}}
	case p.hasAny(1<<digitCode) && p.hasOnly(1<<digitCode|1<<integer):
		return text
	case p.hasOnly(1<<booleanLiteral) && inf.options.AutoTypes:
		return typeChoice{kind: columnType{name: Boolean, strict: true}}
	case p.hasOnly(numberKinds):
		return inf.chooseNumber(name, p)
	}
	return inf.chooseUntyped(name, p)
}

// declaredType returns the type of a column for which the options declare the type name.
func (inf inference) declaredType(name string, p profile) columnType {
	t := columnType{name: name, strict: name != Mixed, decimal: inf.decimalOption}
	switch {
	case name == Mixed:
		return inf.mixedType()
	case name == DecimalComma:
		t.decimal = ','
	case name == Number && inf.decimalOption == 0 && p.hasAny(1<<pointGrouped|1<<commaGroups):
		t.decimal = '.'
	}
	return t
}

// mixedType returns the type of a column in which each field becomes a number or a string on its own.
func (inf inference) mixedType() columnType {
	if inf.decimalOption == 0 {
		return columnType{name: Mixed}
	}
	return columnType{name: Mixed, decimal: inf.decimalOption, quoting: forcedQuotes}
}

// untypedChoice is the type of a column whose values are not all numbers.
func (inf inference) untypedChoice() typeChoice {
	if inf.options.AutoTypes {
		return typeChoice{kind: columnType{name: Text}}
	}
	return typeChoice{kind: inf.mixedType()}
}

// chooseNumber decides on a column in which each value is a number with one decimal sign or the other. The kinds in needsPoint
// and needsComma are numbers only with that decimal sign. Those in groupsOfThree, such as "1.234.567", may also be addresses,
// lists or phone numbers.
func (inf inference) chooseNumber(name string, p profile) typeChoice {
	columnSign := decimalSignOf(p.kinds, needsPoint, needsComma)
	sign := cmp.Or(inf.decimalOption, columnSign, inf.tableDecimal)
	switch {
	case inf.decimalOption != 0 && columnSign != 0 && columnSign != inf.decimalOption:
		return inf.untypedChoice().warnf("column %q has values like %s, which do not fit --decimal and stay text; --types '%s=text' makes all of it text",
			name, p.first(needsPoint|needsComma), name)
	case p.hasAny(needsPoint) && p.hasAny(needsComma):
		return inf.chooseUntyped(name, p)
	case inf.decimalOption == 0 && (p.hasOnly(groupsOfThree) || inf.mayBeLists(p) && inf.tableDecimal != ',' || sign == 0 && p.hasAny(1<<commaOrGroup)):
		return inf.untypedChoice().warnf("column %q has values like %s, which can be read in more than one way and stay text; --decimal point or --decimal comma reads them as numbers",
			name, p.first(^jsonNumberKinds))
	}
	c := typeChoice{kind: columnType{name: Number, strict: inf.options.AutoTypes, quoting: p.quoting}}
	if inf.decimalOption != 0 || !p.hasOnly(jsonNumberKinds) || sign == ',' && p.hasAny(1<<pointOrGroup) {
		if c.kind.decimal = cmp.Or(sign, '.'); sign == ',' && p.hasAny(needsComma|ambiguousKinds) {
			c.kind.name = DecimalComma
		}
	}
	guessed := inf.decimalOption == 0 && !p.hasAny(hasDecimalPoint|hasDecimalComma)
	switch {
	case guessed && p.hasAny(ambiguousKinds|groupsOfThree) && (!p.hasOnly(jsonNumberKinds) || sign != '.'):
		first := p.first(ambiguousKinds | groupsOfThree)
		number, _ := appendLocalNumber(nil, []byte(first.text), cmp.Or(sign, '.'))
		return c.warnf("column %q has values like %s, which is read as %s; --decimal point or --decimal comma sets the decimal separator, and --types '%s=text' keeps the texts",
			name, first, number, name)
	case inf.decimalOption == 0 && p.quoting == forcedQuotes && inf.ignoredQuotes == forcedQuotes:
		return c.warnf("column %q has quoted values like %s, which are read as numbers; --types '%s=text' keeps the texts", name, p.first(^jsonNumberKinds), name)
	case inf.options.AutoTypes:
		return c
	}
	return c.withNumberAdvice(name, p, inf.options)
}

var (
	codeColumnPattern = regexp.MustCompile(`(?i)^(zip|plz|(zip|post|postal)[ _-]?code|postleitzahl|phone|telefon)$`)
	dateColumnPattern = regexp.MustCompile(`(?i)(^|[ _-])(date|day|datum|timestamp)($|[ _-])`)
)

// withNumberAdvice warns of numbers that may not be meant as numbers, and of empty fields among them.
func (c typeChoice) withNumberAdvice(name string, p profile, o Options) typeChoice {
	switch first := p.first(numberKinds); {
	case p.hasOnly(1<<integer) && codeColumnPattern.MatchString(name):
		return c.warnf("column %q is read as numbers, since no value begins with 0; --types '%s=text' keeps codes as text", name, name)
	case dateColumnPattern.MatchString(name) && skipDigits(first.text, 0) == 5:
		return c.warnf("column %q has numbers like %s, which may be dates stored as spreadsheet serial numbers; if so, format the column as dates and save it again", name, first)
	case p.empty > 0:
		return c.warnf("column %q has numbers and empty fields, which become empty texts; %s makes them null", name, o.emptyAdvice())
	}
	return c
}

// chooseUntyped decides on a column that is empty or has values other than numbers.
func (inf inference) chooseUntyped(name string, p profile) typeChoice {
	c := inf.untypedChoice()
	if inf.ignoredQuotes == optionalQuotes && p.total > 0 {
		c.kind = columnType{name: Text}
	}
	kinds := jsonNumberKinds | 1<<pointGrouped
	if inf.decimalOption == ',' || inf.decimalOption == 0 && decimalSignOf(p.kinds, hasDecimalPoint, hasDecimalComma) == ',' {
		kinds = numberKinds &^ needsPoint
	} else if inf.decimalOption == '.' {
		kinds = numberKinds &^ needsComma
	}
	numbers, _ := p.count(kinds)
	others, firstNonNumber := p.count(^kinds)
	switch {
	case c.kind.name == Text && numbers > others && others > 0 && !p.hasAny(1<<digitCode):
		return c.withNonNumberWarning(name, others, p.total, firstNonNumber, inf.options)
	case c.kind.name == Mixed && numbers > 0 && others > 0 && (p.hasAny(jsonNumberKinds) || numbers >= others):
		advice := "--types auto gives each column one type"
		if slices.Contains(placeholders, strings.ToLower(firstNonNumber.text)) {
			advice = inf.options.nullAdvice(firstNonNumber.text) + ", and " + advice
		}
		if local, first := p.count(kinds &^ jsonNumberKinds); local > 0 && inf.decimalOption == 0 {
			sign := "point"
			if kinds.has(commaDecimal) {
				sign = "comma"
			}
			numbers, others = numbers-local, others+local
			advice += fmt.Sprintf(". Values like %s stay text, too; --decimal %s reads them as numbers", first, sign)
		}
		return c.warnf("column %q mixes numbers (%d) and texts (%d), as %s, so it gets no type; %s", name, numbers, others, firstNonNumber, advice)
	case p.hasOnly(1 << booleanLiteral):
		return c.warnf("column %q has true and false as texts; --types auto gives each column one type", name)
	case p.hasOnly(1<<decoratedNumber) || p.hasOnly(1<<decoratedNumber|numberKinds) && c.kind.name == Text:
		return c.warnf("column %q has numbers with a unit or a sign, as %s, which stay text; remove these to get numbers", name, p.first(1<<decoratedNumber))
	case p.hasOnly(1 << localDate):
		return c.warnf("column %q has dates like %s, which stay as they are; --date-format with their order, as DD/MM/YYYY or MM/DD/YYYY, makes them ISO 8601",
			name, p.first(1<<localDate))
	case p.hasOnly(1 << quotedNumber):
		return c.warnf("column %q has numbers in quotes, as %s, which stay text; --types '%s=number' makes them numbers", name, p.first(p.kinds), name)
	case p.invisibleChars != "":
		return c.warnf("column %q has %s, as %s; they are kept, so a query must include them to match", name, p.invisibleChars, p.invisibleExample)
	}
	return c
}

// withNonNumberWarning adds the warning for a column that is text although most of its values are numbers.
func (c typeChoice) withNonNumberWarning(name string, nonNumbers, total int, first example, o Options) typeChoice {
	values := fmt.Sprintf("%d of %d values are not numbers, the first", nonNumbers, total)
	if nonNumbers == 1 {
		values = fmt.Sprintf("1 of %d values is not a number, the one", total)
	}
	advice := "correct it in the file"
	if first.text == `\N` || !strings.ContainsAny(first.text, "0123456789'") && strconv.Quote(first.text) == `"`+first.text+`"` {
		advice = o.nullAdvice(first.text)
	}
	return c.warnf("column %q becomes text: %s in line %d, %q. To get numbers, %s; --types 'auto,%s=number' reports such rows as bad",
		name, values, first.line, first.text, advice, name)
}

// nullAdvice says how a placeholder becomes null. It never suggests a second --null, which would replace the first.
func (o Options) nullAdvice(placeholder string) string {
	switch {
	case o.Null == nil:
		return "--null '" + placeholder + "' makes it null"
	case *o.Null == "":
		return "--null '" + placeholder + "' with --types auto, in place of --null '', makes it and the empty fields among numbers null"
	}
	return fmt.Sprintf("replace it with an unquoted %q in the file, since --null takes one text", *o.Null)
}

// emptyAdvice names the options that make the empty fields among numbers null.
func (o Options) emptyAdvice() string {
	if o.Null != nil {
		return "--types auto"
	}
	return "--null '' or --types auto"
}
