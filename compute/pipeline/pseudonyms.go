package pipeline

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// pseudonymTemplates maps each kind of pii:fake to a template. ^ stands for a capitalized syllable, ~ for a lower-case one, and # for a digit.
var pseudonymTemplates = map[string]string{
	"NAME_FIRSTNAME": "^~~", "NAME_LASTNAME": "^~~n", "NAME_FULLNAME": "^~ ^~~n", "NAME_TITLE": "Head of ^~~", "COMPANY_NAME": "^~~ Ltd",
	"ADDRESS_CITY": "^~~ton", "ADDRESS_STATE": "^~~shire", "ADDRESS_COUNTRY": "^~~land", "ADDRESS_ZIPCODE": "#####",
	"ADDRESS_STREETADDRESS": "1## ^~ Street", "ADDRESS_FULLADDRESS": "1## ^~ Street, ##### ^~ton",
	"INTERNET_EMAILADDRESS": "~~.~~~@example.org", "INTERNET_UUID": "########-####-4###-8###-############",
	"PHONENUMBER_PHONENUMBER": "555-###-####", "PHONENUMBER_CELLPHONE": "555-###-####", "ID_SSN": "000-##-####",
}

// pseudonym derives a fake string from the hash of args[0], using the template of the kind args[1].
func pseudonym(_ *fn.Context, args []value.Value) value.Value {
	const consonants, vowels = "bdfgklmnprstv", "aeiou"
	kind := strings.ToUpper(args[1].Str())
	hash := sha256.Sum256(value.AppendJSON([]byte(kind), args[0]))
	choices := hash[:]
	var out []byte
	for _, c := range []byte(pseudonymTemplates[kind]) {
		switch n := int(choices[0]); c {
		case '#':
			out, choices = append(out, byte('0'+n%10)), choices[1:]
		case '^', '~':
			first := consonants[n%len(consonants)]
			if c == '^' {
				first -= 'a' - 'A'
			}
			out, choices = append(out, first, vowels[n%len(vowels)]), choices[1:]
		default:
			out = append(out, c)
		}
	}
	return value.String(string(out))
}

// checkPseudonym checks the arguments of pii:fake.
func (c *checker) checkPseudonym(offset int, args []ast.Expr) {
	if kind, _ := stringLiteral(args[1]); pseudonymTemplates[strings.ToUpper(kind)] == "" {
		c.fail(offset, "pii:fake() has no such kind", "write one of "+shortenedList(slices.Sorted(maps.Keys(pseudonymTemplates))))
	}
	if kind, _ := stringLiteral(args[1]); strings.EqualFold(kind, "PHONENUMBER_CELLPHONE") {
		c.NeedsWorkers = true
	}
	if len(args) == 2 || Text(args[2]) != "true" {
		c.warn("pii:fake() derives its result from the value, so a reader can confirm a guess of the value: add a secret text to it with str:concat(), or pass true for random results")
	}
}
