package search

import "strings"

// minSingularLength keeps "gas" from finding "ga", and "us" from finding "uses".
const minSingularLength = 3

// ending is the end of an English noun in both numbers.
type ending struct{ singular, plural string }

// irregularForms returns the other number of an English noun whose two forms have different stems.
func irregularForms(term string) (forms []string) {
	for _, e := range [...]ending{
		{"knife", "knives"}, {"wife", "wives"}, {"life", "lives"}, {"lf", "lves"}, {"leaf", "leaves"}, {"loaf", "loaves"}, {"scarf", "scarves"},
		{"hoof", "hooves"}, {"thief", "thieves"}, {"man", "men"}, {"child", "children"}, {"foot", "feet"}, {"tooth", "teeth"},
		{"goose", "geese"}, {"mouse", "mice"}, {"person", "people"}, {"cactus", "cacti"}, {"bus", "buses"}, {"lens", "lenses"}, {"gas", "gases"},
	} {
		if e.singular == "life" && len(term) > len(e.plural) || e.singular == "man" && !isPerson(term) {
			continue
		}
		if base, ok := strings.CutSuffix(term, e.plural); ok {
			forms = append(forms, base+e.singular)
		} else if base, ok := strings.CutSuffix(term, e.singular); ok {
			forms = append(forms, base+e.plural)
		}
	}
	return forms
}

// isPerson tells "women" and "snowman" from "ramen" and "Roman".
func isPerson(term string) bool {
	const shortestCompound = len("fireman")
	return len(term) == len("man") || len(term) >= shortestCompound || strings.HasPrefix(term, "wo")
}

// numberForms returns what the singular or the plural of a term could be in English. A form that is no word finds nothing.
func numberForms(term string) []string {
	if len(term) < minSingularLength || len(term) > keptBytes || strings.ContainsFunc(term, func(r rune) bool { return r < 'a' || r > 'z' }) {
		return nil
	}
	if term == "new" || term == "news" { // both are frequent, and they have nothing in common
		return nil
	}
	forms := irregularForms(term)
	if base, ok := strings.CutSuffix(term, "s"); ok && !strings.HasSuffix(base, "s") {
		singulars := []string{base}
		if stem, ok := strings.CutSuffix(base, "ie"); ok {
			singulars = append(singulars, stem+"y")
		} else if stem, ok := strings.CutSuffix(base, "e"); ok && takesES(stem) {
			singulars = append(singulars, stem)
		}
		for _, singular := range singulars {
			if len(singular) >= minSingularLength {
				forms = append(forms, singular)
			}
		}
		if !strings.HasSuffix(base, "u") && !strings.HasSuffix(base, "a") { // but virus and canvas are singular
			return forms
		}
	}
	switch base, ok := strings.CutSuffix(term, "y"); {
	case ok && !strings.ContainsAny(base[len(base)-1:], "aeiou"):
		return append(forms, base+"ies")
	case strings.HasSuffix(term, "o"):
		return append(forms, term+"s", term+"es")
	case takesES(term):
		return append(forms, term+"es")
	}
	return append(forms, term+"s")
}

func takesES(singular string) bool {
	for _, end := range [...]string{"s", "x", "z", "ch", "sh", "o"} {
		if strings.HasSuffix(singular, end) {
			return true
		}
	}
	return false
}
