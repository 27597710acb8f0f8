package text

import (
	"slices"
	"strings"

	"github.com/blevesearch/snowballstem"
)

// Languages lists the codes of the languages that have a stemmer.
func Languages() []string {
	return []string{"da", "de", "en", "es", "fi", "fr", "hu", "it", "nl", "no", "pt", "ro", "ru", "sv", "tr"}
}

// Stemming returns an analyzer that finds the words of General, at the same positions, and reduces them to their stems in one of Languages.
func Stemming(name, language string) *Analyzer {
	return &Analyzer{Name: name, split: splitGeneral, normalize: simplify, lowersASCII: true, stem: stemmer(language), stemsEnglish: language == "en"}
}

// Stem returns the stem of a term of General.
func (a *Analyzer) Stem(term string) string {
	switch {
	case a.stem == nil || len(term) > maxStemmedBytes:
		return term
	case a.stemsEnglish && len(term) <= maxEnglishBytes && ascii(term):
		return string(stemEnglish([]byte(term)))
	}
	env := snowballstem.NewEnv(term)
	a.stem(env)
	return env.Current()
}

// StopWords returns the articles, prepositions, conjunctions, pronouns and auxiliaries of a language, as terms of General. Negations are not
// among them, because they change what is asked for.
func StopWords(language string) []string {
	words := strings.Fields(simplify(stopWordText(language)))
	slices.Sort(words)
	return words
}

func stopWordText(language string) string {
	switch language {
	case "da":
		return "af at de den det eller en er et for fra i med og om på som til"
	case "de":
		return "am an auf aus bei das dem den der des die ein eine einem einen einer eines für im in ist mit oder sind und vom von was wie zu zum zur"
	case "en":
		return "a about an and any are as at be been being by could did do does for from had has have how i if in into is it its me my of on or " +
			"should so some such than that the their there these they this those to was we were what when where which who why with would you your"
	case "es":
		return "a al como con de del el en es la las lo los o para por que un una unas unos y"
	case "fi":
		return "että ja joka kanssa kuin mikä on ovat se tai"
	case "fr":
		return "à au aux avec dans de des du en est et la le les ou par pour que qui sur un une"
	case "hu":
		return "a az egy és hogy is vagy van"
	case "it":
		return "a al alla che con da dal dei del della delle di e gli i il in la le lo nel o per su un una uno"
	case "nl":
		return "aan bij dat de die een en het in is met naar of op te uit van voor"
	case "no":
		return "av de den det eller en er et for fra i med og om på som til å"
	case "pt":
		return "a ao as com da das de do dos e em na no o os ou para por que um uma"
	case "ro":
		return "cu de din este în la o pe pentru sau și un"
	case "ru":
		return "в во для и из или к как на о от по с со у что"
	case "sv":
		return "att av de den det eller en ett från för i med och om på som till är"
	case "tr":
		return "bir bu da de için ile ve veya"
	}
	return ""
}
