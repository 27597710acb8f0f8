package site

import "fmt"

// List is where programs look for the list of all pages (llmstxt.org).
const List = "/llms.txt"

// list names the pages by section, each with its first sentences.
func (b *book) list() []byte {
	out := fmt.Appendf(nil, "# Selvedge\n\n> %s\n", b.byFile[index].summary)
	for _, g := range b.groups {
		if len(g.pages) > 0 {
			out = fmt.Appendf(out, "\n## %s\n\n", g.title)
		}
		for _, p := range g.pages {
			out = fmt.Appendf(out, "- [%s](%s): %s\n", p.title, p.address, p.summary)
		}
	}
	return out
}
