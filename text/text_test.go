package text

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/blevesearch/segment"

	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/value"
)

func TestTokens(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ analyzer, text, want string }{
		{"identity", "Öl on  Water", "Öl on  Water"},
		{"text_en", "A quick brown Fox's jumps, 3.5 times!", "a quick brown fox jump 3.5 time"},
		{"text_en", "UPPER & lower, don't-stop", "upper lower don't stop"},
		{"text_en", "crazy fast NoSQL-database!", "crazi fast nosql databas"},
		{"text_de", "Übungen der Häuser", "ubung der haus"},
		{"text_es", "Las canciones españolas", "las cancion espanol"},
		{"text_fi", "talojen Äänet", "talo aane"},
		{"text_fr", "Les élèves mangeaient", "le elev mang"},
		{"text_it", "le città abbandonate", "le citt abbandon"},
		{"text_nl", "de lichamelijke oefeningen", "de licham oefen"},
		{"text_no", "havnedistriktene", "havnedistrikt"},
		{"text_pt", "as nações quilométricas", "as naco quilometr"},
		{"text_ru", "Важнейшие вещи", "важнеиш вещ"},
		{"text_sv", "jaktkarlarnas klostret", "jaktkarl klostret"},
		{"text_en", " ... !! ", ""},
	} {
		got, err := Tokens(c.analyzer, c.text)
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s of %q: %q, %v; want %q", c.analyzer, c.text, got, err, c.want)
		}
	}
	if len(Analyzers()) != 14 {
		t.Error("there are twelve analyzers")
	}
	for _, name := range Analyzers() {
		if _, err := Tokens(name, "x"); err != nil {
			t.Error(err)
		}
	}
	_, err := Tokens("text_xx", "x")
	var unknown *AnalyzerError
	if !errors.As(err, &unknown) || unknown.Name != "text_xx" || !strings.Contains(err.Error(), "text_sv") {
		t.Errorf("unknown analyzer: %v", err)
	}
}

func TestWords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text string
		min  int
		want string
	}{
		{"The quick Brown fox, the QUICK", 2, "brown fox quick the"},
		{"a bb ccc", 3, "ccc"},
		{"a bb ccc", 0, "a bb ccc"},
		{"Müller's Straße", 2, "müller's strasse"},
		{"e\u0301t\u00e9", 2, "été"},
		{strings.Repeat("x", 50), 2, strings.Repeat("x", 40)},
		{strings.Repeat("é", 50), 2, strings.Repeat("é", 40)},
		{"", 2, ""},
		{"ﬁnd ＡＢＣ１２ x", 2, "abc12 find"},
		{"Wort\u00adtrennung", 2, "worttrennung"},
		{"東京 タワー", 2, "タワー ワー ー 京 東京"},
		{"Tシャツ2枚 ok", 2, "ok シャツ ツ ャツ 枚"},
		{"กิน", 5, "กิน น ิน"},
		{"𞤀𞤣𞤤𞤢𞤥", 2, "𞤢𞤣𞤤𞤢𞤥"}, // letters that are younger than the segmenter
	} {
		if got := strings.Join(words(c.text, c.min), " "); got != c.want {
			t.Errorf("words of %q: %q, want %q", c.text, got, c.want)
		}
	}
}

func words(s string, minLength int) []string { return WordsOf(value.String(s), minLength) }

// TestEveryLetterCounts: a text of letters is found by itself, in any script.
func TestEveryLetterCounts(t *testing.T) {
	t.Parallel()
	for r := range unicode.MaxRune {
		if !unicode15.IsLetter(r) || unicode.In(r, unicode.Han, unicode.Hangul, unicode.Tangut) && r%101 != 0 {
			continue
		}
		if r == 'ﾞ' || r == 'ﾟ' { // marks of narrow syllables, and letters by name alone
			continue
		}
		if s := strings.Repeat(string(r), 2); len(words(s, 1)) == 0 {
			t.Errorf("%U has no words", r)
		}
	}
}

// TestASCIIWords compares the short way with the general one on all texts of up to five characters of each class.
func TestASCIIWords(t *testing.T) {
	t.Parallel()
	alphabet := "a7_.':,; -"
	text := make([]byte, 0, 5)
	var walk func(left int)
	walk = func(left int) {
		compareWords(t, string(text))
		if left == 0 {
			return
		}
		for i := range len(alphabet) {
			text = append(text, alphabet[i])
			walk(left - 1)
			text = text[:len(text)-1]
		}
	}
	walk(5)
}

func compareWords(t *testing.T, s string) {
	t.Helper()
	var got, want []string
	eachASCII(s, func(w string) { got = append(got, w) })
	segments := segment.NewWordSegmenterDirect([]byte(s))
	for segments.Segment() {
		if segments.Type() != segment.None && named(segments.Text()) {
			want = append(want, segments.Text())
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("words of %q: %q, want %q", s, got, want)
	}
}

// found gives the keys of texts that a query finds, after comparing both ways to find them.
func found(t testing.TB, texts map[string]string, query string, minLength int) []string {
	t.Helper()
	q, err := Parse(query, minLength)
	if err != nil {
		t.Fatalf("%q: %v", query, err)
	}
	matched := []string{}
	for key, text := range texts {
		if q.Match(value.String(text)) {
			matched = append(matched, key)
		}
	}
	slices.Sort(matched)
	selected, err := q.Select(indexOf(texts, minLength))
	if err != nil || !slices.Equal(selected, matched) {
		t.Errorf("%q: matched %q, selected %q, %v", query, matched, selected, err)
	}
	return matched
}

// indexOf is an index of texts.
func indexOf(texts map[string]string, minLength int) Index {
	entries := map[string]string{}
	for key, text := range texts {
		for _, w := range words(text, minLength) {
			entries[string(value.AppendKeyString(nil, w))+key] = key
		}
	}
	return Index{
		Keys: func(lower, upper []byte) ([]string, error) {
			var out []string
			for entry, key := range entries {
				if entry >= string(lower) && (upper == nil || entry < string(upper)) {
					out = append(out, key)
				}
			}
			return out, nil
		},
		Text: func(key string) (value.Value, error) { return value.String(texts[key]), nil },
	}
}

func TestQuery(t *testing.T) {
	t.Parallel()
	texts := map[string]string{"1": "the quick brown fox", "2": "a quick start", "3": "brown bread and quicksand", "4": "nothing here"}
	for _, c := range []struct{ query, want string }{
		{"quick", "1 2"},
		{"QUICK", "1 2"},
		{"complete:quick", "1 2"},
		{"prefix:quick", "1 2 3"},
		{"quick,brown", "1"},
		{"quick,+brown", "1"},
		{"quick, | brown", "1 2 3"},
		{"|quick", "1 2"},
		{"prefix:quick,-brown", "2"},
		{"quick,-brown,|nothing", "2 4"},
		{"quick,|nothing,-brown", "2 4"},
		{"brown quick", "1"},
		{"prefix:brown qui", "1 3"},
		{"bro", ""},
		{"zebra,|zoo", ""},
		// Words that are too short for the index are left out.
		{"a quick fox", "1"},
		{"a,quick,b", "1 2"},
		{"quick,|a", "1 2"},
		{"quick,-a", "1 2"},
		{"a,|quick", "1 2"},
		{"a", ""},
		{"a,-quick", ""},
		{"prefix:q", "1 2 3"},
		{"prefix:a q", "1 2 3"},
	} {
		if got := strings.Join(found(t, texts, c.query, 2), " "); got != c.want {
			t.Errorf("%q: %q, want %q", c.query, got, c.want)
		}
	}
}

// TestShortWordsTogether: of a name that has only words which are too short for the index, the whole is in it.
func TestShortWordsTogether(t *testing.T) {
	t.Parallel()
	texts := map[string]string{
		"1": "an e-mail to AT&T", "2": "shares of (at&t), and others", "3": "AT & T", "4": "the 9/11 report", "5": "wi\u2011fi, R&D", "6": "T-shirts at a t", "7": "AT&T-Büro",
	}
	for _, c := range []struct{ query, want string }{
		{"AT&T", "1 2"}, {"at&t,e-mail", "1"}, {"mail to AT&T", "1"}, {"9/11", "4"}, {"Wi-Fi", "5"}, {"R&D", "5"}, {"Wi-Fi R&D", "5"}, {"Wi-Fi AT&T", ""},
		{"AT T", ""}, {"AT", ""}, {"prefix:AT", "1 2"}, {"report,-9/11", ""}, {"büro", "7"},
	} {
		if got := strings.Join(found(t, texts, c.query, 3), " "); got != c.want {
			t.Errorf("%q: %q, want %q", c.query, got, c.want)
		}
	}
}

// TestSpellings: what people write for one word finds what others write.
func TestSpellings(t *testing.T) {
	t.Parallel()
	for _, same := range [][]string{
		{"T-shirt", "t-shirt", "T-SHIRT", "t shirt", "Ｔ-shirt"},
		{"e-mail", "E-Mail", "e\u2011mail"},
		{"AT&T", "at&t"},
		{"ΣΊΣΥΦΟΣ", "σίσυφος", "Σίσυφος", "σίσυφοσ"},
		{"straße", "STRASSE", "STRAẞE", "Strasse"},
		{"İstanbul", "ISTANBUL", "istanbul", "i\u0307stanbul", "ıstanbul"},
		{"ﬁsh oﬀice", "fish office", "FISH OFFICE"},
		{"Ｗｉｎｄｏｗｓ １１", "windows 11"},
		{"ｶﾌｪｶﾞｲﾄﾞ", "カフェガイド", "カフェカ\u3099イト\u3099"},
		{"می\u200cخواهم", "میخواهم"},
		{"ขนม\u200bไทย", "ขนมไทย"},
		{"ᲗᲑᲘᲚᲘᲡᲘ", "თბილისი"},
		{"café", "cafe\u0301", "CAFÉ"},
		{"Ⅳ. Teil", "iv. teil"},
	} {
		for _, text := range same {
			for _, query := range same {
				if len(found(t, map[string]string{"k": text, "other": "xyz"}, query, 2)) != 1 {
					t.Errorf("%+q does not find %+q", query, text)
				}
			}
		}
	}
}

// TestWithoutSpaces finds words where no spaces are between them.
func TestWithoutSpaces(t *testing.T) {
	t.Parallel()
	texts := map[string]string{
		"tokyo":    "東京都のラーメン屋とスカイツリー",
		"kyoto":    "東京と京都の旅。iPhone15ケースも",
		"beijing":  "我在北京大学学习中文",
		"cat":      "黒猫",
		"thai":     "ฉันชอบกินข้าวผัดที่กรุงเทพ",
		"lao":      "ຂ້ອຍມັກກິນເຂົ້າ",
		"khmer":    "ខ្ញុំចូលចិត្តញ៉ាំបាយ",
		"burmese":  "ကျွန်တော်ထမင်းစားတယ်",
		"korean":   "서울에서 김치를 먹었다",
		"repeated": "一二三 二三四 三四五",
	}
	for _, c := range []struct{ query, want string }{
		{"東京", "kyoto tokyo"},
		{"東京都", "tokyo"},      // the other one has 東京 and 京都
		{"京都", "kyoto tokyo"}, // which is a part of 東京都
		{"猫", "cat"},
		{"黒", "cat"},
		{"ラーメン", "tokyo"},
		{"スカイツリー", "tokyo"},
		{"ツリー", "tokyo"},
		{"prefix:スカイ", "tokyo"},
		{"complete:北京大学", "beijing"},
		{"北京大学,中文", "beijing"},
		{"北京 中文", "beijing"},
		{"北京，中文", "beijing"},
		{"東京,-京都の旅", "tokyo"},
		{"東京都の,|北京大学", "beijing tokyo"},
		{"iphone15ケース", "kyoto"},
		{"prefix:iph", "kyoto"},
		{"กินข้าว", "thai"},
		{"กรุงเทพ", "thai"},
		{"ข้าว", "thai"},
		{"ກິນເຂົ້າ", "lao"},
		{"បាយ", "khmer"},
		{"ထမင်း", "burmese"},
		{"김치를", "korean"},
		{"prefix:김치", "korean"},
		{"一二三四", ""}, // all fragments are there, the word is not
		{"二三四", "repeated"},
		{"北京東京", ""},
	} {
		if got := strings.Join(found(t, texts, c.query, 2), " "); got != c.want {
			t.Errorf("%q: %q, want %q", c.query, got, c.want)
		}
	}
}

// TestLongTexts: a book in one document has few entries, and is found.
func TestLongTexts(t *testing.T) {
	t.Parallel()
	var book strings.Builder
	for i := range maxFragments + 10 {
		book.WriteRune(rune(0x4E00 + i%200))
		book.WriteRune(rune(0x5000 + i/200))
	}
	texts := map[string]string{"book": book.String(), "page": "一倀"}
	if n := len(words(texts["book"], 2)); n > 1000 {
		t.Errorf("%d entries", n)
	}
	for query, want := range map[string]string{"一倀": "book page", "一倀丁": "book", "丁倀丂倀七": "book", "丁倀丁": "", "倀": "book page", "丁丂": ""} {
		if got := strings.Join(found(t, texts, query, 2), " "); got != want {
			t.Errorf("%q: %q, want %q", query, got, want)
		}
	}
}

func TestQueryErrors(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		query, near string
		offset      int
	}{
		{"", "", 0},
		{"a,,b", "", 2},
		{"a,-", "-", 2},
		{"-a", "-a", 0},
		{"a,substring:b", "substring:b", 2},
		{"a, prefix:", "prefix:", 2},
		{"a,!!", "!!", 2},
		{strings.Repeat("a,", 1000) + "b", "b", 2000},
		{strings.Repeat("a", 70_000), "aaaaaaaaaaaaaaaaaaaa", 65536},
	} {
		_, err := Parse(c.query, 2)
		var wrong *QueryError
		if !errors.As(err, &wrong) || wrong.Offset != c.offset || wrong.Near != c.near || wrong.Error() == "" {
			t.Errorf("%.20q: %v", c.query, err)
		}
	}
}

func TestSelectStops(t *testing.T) {
	t.Parallel()
	q, err := Parse("aa,bb", 2)
	if err != nil {
		t.Fatal(err)
	}
	broken := errors.New("broken")
	if _, err := q.Select(Index{Keys: func(_, _ []byte) ([]string, error) { return nil, broken }}); !errors.Is(err, broken) {
		t.Errorf("a failed read: %v", err)
	}
	reads := 0
	keys, err := q.Select(Index{Keys: func(_, _ []byte) ([]string, error) { reads++; return nil, nil }})
	if err != nil || len(keys) != 0 || reads != 1 {
		t.Errorf("after a term without documents: %d reads, %q, %v", reads, keys, err)
	}
}

func FuzzTokens(f *testing.F) {
	for _, s := range []string{"", "The quick brown fox", "Übungen, déjà vu", "Важнейшие", "東京タワー", "a'b_c.9,1;2:x", "\xff\x00", "yyyy", "e\u0301\u0301"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, name := range Analyzers() {
			first, err := Tokens(name, s)
			if err != nil {
				t.Fatal(err)
			}
			if again, _ := Tokens(name, s); !slices.Equal(first, again) {
				t.Fatalf("%s of %q: %q, then %q", name, s, first, again)
			}
		}
		words := words(s, 2)
		if !slices.IsSorted(words) {
			t.Fatalf("words of %q: %q", s, words)
		}
		if ascii(s) {
			compareWords(t, s)
		}
		for _, w := range words {
			if q, err := Parse("complete:"+w, 2); err == nil && !strings.Contains(w, ",") && !strings.HasSuffix(w, scanMark) && !q.Match(value.String(s)) {
				t.Fatalf("%q does not find itself in %q of %q", w, words, s)
			}
			if fold(w) != w {
				t.Fatalf("%q of %q becomes %q when it is folded again", w, s, fold(w))
			}
		}
	})
}

func FuzzQuery(f *testing.F) {
	for _, s := range []string{"a", "a,b", "a,|prefix:b,-c", "complete:x y", "-a", ",", "prefix:", "ü,|-", "a,\xff", "東京都", "กินข้าว,|黒"} {
		f.Add(s, "the quick brown fox a b")
	}
	f.Fuzz(func(t *testing.T, query, s string) {
		if q, err := Parse(query, 2); err != nil {
			if q != nil || err.Error() == "" {
				t.Fatalf("%q: %v", query, err)
			}
			return
		}
		found(t, map[string]string{"k": s, "other": "zz"}, query, 2)
	})
}
