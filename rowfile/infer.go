package rowfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// inference chooses the types of columns from the values of a table.
type inference struct {
	o           Options
	dates       *dateFormat
	delimiter   byte
	disregarded quoteLevel // quotes up to this level carry no information about types
	option      byte       // the decimal sign of the options, or 0
	decimal     byte       // the decimal sign of the columns whose values prove one; 0 if there are none, or they disagree
}

// choice is the inferred type of a column, with any warning for the user.
type choice struct {
	kind    columnType
	topic   string // identifies the warning, independently of its counts
	warning string
}

func (c choice) warnf(format string, args ...any) choice {
	c.topic, c.warning = format, fmt.Sprintf(format, args...)
	return c
}

func (e example) String() string { return fmt.Sprintf("%q in line %d", e.text, e.line) }

// newInference ignores quotes if the header and all values have them, because some programs quote every field.
func newInference(t *tableTally, o Options, headerQuoted bool) (inference, []profile) {
	inf := inference{o: o, dates: t.dates, delimiter: t.delimiter}
	if o.Decimal != "" {
		inf.option = o.Decimal[0]
	}
	if !t.anyBare && (headerQuoted || o.AutoTypes) {
		inf.disregarded = optionalQuotes
	} else if !t.marksText || inf.option != 0 {
		inf.disregarded = forcedQuotes
	}
	profiles := make([]profile, len(t.columns))
	var seenKinds kindSet
	for i, column := range t.columns {
		if profiles[i] = column.profile(inf.disregarded); profiles[i].only(numberKinds) && !inf.mayBeLists(profiles[i]) {
			seenKinds |= profiles[i].kinds
		}
	}
	inf.decimal = signOf(seenKinds, surePoint, sureComma)
	return inf, profiles
}

// signOf returns the decimal sign if the kinds show only one.
func signOf(kinds, point, comma kindSet) byte {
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
	return inf.delimiter == ',' && inf.disregarded != optionalQuotes && p.any(1<<commaDecimal) && !p.any(1<<commaGrouped)
}

func (inf inference) choose(name string, p profile) choice {
	if declared := inf.o.Types[name]; declared != "" {
		return choice{kind: inf.declared(declared, p)}
	}
	text := choice{kind: columnType{name: Text}}
	dates, _ := p.count(1 << localDate)
	switch {
	case name == "_key" || inf.o.Prefix[name] != "" || inf.o.AutoTypes && strings.HasPrefix(name, "_"):
		return text
	case p.dates > 0 && (p.dates == p.total || 2*dates >= p.total):
		return choice{kind: columnType{name: Date, strict: inf.o.AutoTypes}}
	case p.any(1<<code) && p.only(1<<code|1<<integer):
		return text
	case p.only(1<<truthValue) && inf.o.AutoTypes:
		return choice{kind: columnType{name: Boolean, strict: true}}
	case p.only(numberKinds):
		return inf.chooseNumber(name, p)
	}
	return inf.chooseUntyped(name, p)
}

func (inf inference) declared(name string, p profile) columnType {
	t := columnType{name: name, strict: name != Mixed, decimal: inf.option}
	switch {
	case name == Mixed:
		return inf.mixed()
	case name == DecimalComma:
		t.decimal = ','
	case name == Number && inf.option == 0 && p.any(1<<pointGrouped|1<<commaGroups):
		t.decimal = '.'
	}
	return t
}

func (inf inference) mixed() columnType {
	if inf.option == 0 {
		return columnType{name: Mixed}
	}
	return columnType{name: Mixed, decimal: inf.option, quoting: forcedQuotes}
}

// untyped is the type of a column whose values are not all numbers.
func (inf inference) untyped() choice {
	if inf.o.AutoTypes {
		return choice{kind: columnType{name: Text}}
	}
	return choice{kind: inf.mixed()}
}

// chooseNumber decides on a column in which each value is a number with one decimal sign or the other.
func (inf inference) chooseNumber(name string, p profile) choice {
	columnSign := signOf(p.kinds, needsPoint, needsComma)
	sign := cmp.Or(inf.option, columnSign, inf.decimal)
	switch {
	case inf.option != 0 && columnSign != 0 && columnSign != inf.option:
		return inf.untyped().warnf("column %q has values like %s, which do not fit --decimal and stay text; --types '%s=text' makes all of it text",
			name, p.first(needsPoint|needsComma), name)
	case p.any(needsPoint) && p.any(needsComma):
		return inf.chooseUntyped(name, p)
	case inf.option == 0 && (p.only(groupsOfThree) || inf.mayBeLists(p) && inf.decimal != ',' || sign == 0 && p.any(1<<commaOrGroup)):
		return inf.untyped().warnf("column %q has values like %s, which can be read in more than one way and stay text; --decimal point or --decimal comma reads them as numbers",
			name, p.first(^plainKinds))
	}
	c := choice{kind: columnType{name: Number, strict: inf.o.AutoTypes, quoting: p.quoting}}
	if inf.option != 0 || !p.only(plainKinds) || sign == ',' && p.any(1<<pointOrGroup) {
		if c.kind.decimal = cmp.Or(sign, '.'); sign == ',' && p.any(needsComma|ambiguous) {
			c.kind.name = DecimalComma
		}
	}
	guessed := inf.option == 0 && !p.any(surePoint|sureComma)
	switch {
	case guessed && p.any(ambiguous|groupsOfThree) && (!p.only(plainKinds) || sign != '.'):
		first := p.first(ambiguous | groupsOfThree)
		number, _ := appendLocalNumber(nil, []byte(first.text), cmp.Or(sign, '.'))
		return c.warnf("column %q has values like %s, which is read as %s; --decimal point or --decimal comma says which sign is the decimal one, and --types '%s=text' keeps the texts",
			name, first, number, name)
	case inf.option == 0 && p.quoting == forcedQuotes && inf.disregarded == forcedQuotes:
		return c.warnf("column %q has quoted values like %s, which are read as numbers; --types '%s=text' keeps the texts", name, p.first(^plainKinds), name)
	case inf.o.AutoTypes:
		return c
	}
	return c.withNumberAdvice(name, p, inf.o)
}

var (
	codeName = regexp.MustCompile(`(?i)^(zip|plz|(zip|post|postal)[ _-]?code|postleitzahl|phone|telefon)$`)
	dateName = regexp.MustCompile(`(?i)(^|[ _-])(date|day|datum|timestamp)($|[ _-])`)
)

// withNumberAdvice warns of numbers that may not be meant as numbers, and of empty fields among them.
func (c choice) withNumberAdvice(name string, p profile, o Options) choice {
	switch first := p.first(numberKinds); {
	case p.only(1<<integer) && codeName.MatchString(name):
		return c.warnf("column %q is read as numbers, since no value begins with 0; --types '%s=text' keeps codes as text", name, name)
	case dateName.MatchString(name) && skipDigits(first.text, 0) == 5:
		return c.warnf("column %q has numbers like %s, which may be dates as a spreadsheet counts them; if so, format the column as dates and save it again", name, first)
	case p.empty > 0:
		return c.warnf("column %q has numbers and empty fields, which become empty texts; %s makes them null", name, o.emptyAdvice())
	}
	return c
}

// chooseUntyped decides on a column that is empty or has values other than numbers.
func (inf inference) chooseUntyped(name string, p profile) choice {
	c := inf.untyped()
	if inf.disregarded == optionalQuotes && p.total > 0 {
		c.kind = columnType{name: Text}
	}
	kinds := plainKinds | 1<<pointGrouped
	if inf.option == ',' || inf.option == 0 && signOf(p.kinds, surePoint, sureComma) == ',' {
		kinds = numberKinds &^ needsPoint
	} else if inf.option == '.' {
		kinds = numberKinds &^ needsComma
	}
	numbers, _ := p.count(kinds)
	others, stray := p.count(^kinds)
	switch {
	case c.kind.name == Text && numbers > others && others > 0 && !p.any(1<<code):
		return c.withStrays(name, others, p.total, stray, inf.o)
	case c.kind.name == Mixed && numbers > 0 && others > 0 && (p.any(plainKinds) || numbers >= others):
		advice := "--types auto gives each column one type"
		if slices.Contains(placeholders, strings.ToLower(stray.text)) {
			advice = inf.o.nullAdvice(stray.text) + ", and " + advice
		}
		if local, first := p.count(kinds &^ plainKinds); local > 0 && inf.option == 0 {
			sign := "point"
			if kinds.has(commaDecimal) {
				sign = "comma"
			}
			numbers, others = numbers-local, others+local
			advice += fmt.Sprintf(". Values like %s stay text, too; --decimal %s reads them as numbers", first, sign)
		}
		return c.warnf("column %q mixes numbers (%d) and texts (%d), as %s, so it gets no type; %s", name, numbers, others, stray, advice)
	case p.only(1 << truthValue):
		return c.warnf("column %q has true and false as texts; --types auto gives each column one type", name)
	case p.only(1<<decorated) || p.only(1<<decorated|numberKinds) && c.kind.name == Text:
		return c.warnf("column %q has numbers with a unit or a sign, as %s, which stay text; remove these to get numbers", name, p.first(1<<decorated))
	case p.only(1 << localDate):
		return c.warnf("column %q has dates like %s, which stay as they are; --date-format with their order, as DD/MM/YYYY or MM/DD/YYYY, makes them ISO 8601",
			name, p.first(1<<localDate))
	case p.only(1 << quotedNumber):
		return c.warnf("column %q has numbers in quotes, as %s, which stay text; --types '%s=number' makes them numbers", name, p.first(p.kinds), name)
	case p.oddity != "":
		return c.warnf("column %q has %s, as %s; they are kept, so a query has to spell them", name, p.oddity, p.odd)
	}
	return c
}

// withStrays adds the warning for a column that is text although most of its values are numbers.
func (c choice) withStrays(name string, strays, total int, first example, o Options) choice {
	values := fmt.Sprintf("%d of %d values are not numbers, the first", strays, total)
	if strays == 1 {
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
