package site

import (
	"bytes"
	"fmt"
	"html"
	"image/jpeg"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	east "github.com/yuin/goldmark/v2/extension/ast"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/renderer"
	ghtml "github.com/yuin/goldmark/v2/renderer/html"
	"github.com/yuin/goldmark/v2/text"
)

// parse reads CommonMark with tables.
func parse(source []byte) ast.Node {
	return parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source)
}

// newRenderer has its own forms for those nodes that need more than goldmark gives them. Alignment is written as an attribute,
// since the pages allow no styles in HTML.
func newRenderer() ghtml.Renderer {
	return ghtml.New(
		ghtml.WithExtensions(extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		ghtml.WithNodeRenderers(map[ast.NodeKind]ghtml.NodeRenderer{
			ast.KindHeading:   ghtml.NodeRendererFunc(writeHeading),
			ast.KindCodeBlock: ghtml.NodeRendererFunc(writeCode),
			ast.KindHTMLBlock: ghtml.NodeRendererFunc(writeNothing),
			ast.KindRawHTML:   ghtml.NodeRendererFunc(writeNothing),
			ast.KindImage:     ghtml.NodeRendererFunc(writeImage),
			east.KindTable:    ghtml.NodeRendererFunc(writeTable),
		}),
	)
}

// render makes the HTML of a page, its contents and what search needs.
func (b *book) render(p *page, source []byte) error {
	tree := parse(source)
	err := ast.Walk(tree, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		b.visit(p, n, source)
		return ast.WalkContinue, nil
	})
	if err != nil {
		return err
	}
	var out bytes.Buffer
	if err := newRenderer().Render(&out, source, tree); err != nil {
		return err
	}
	p.body = out.String()
	return nil
}

// visit notes what a node says about the page, and gives headings their anchors and links their addresses.
func (b *book) visit(p *page, n ast.Node, source []byte) {
	switch n := n.(type) {
	case *ast.Heading:
		p.heading(n, source)
	case *ast.Link:
		n.Destination = text.NewSingleLineValue(b.resolve(p.file, n.Destination.Value(source)), text.IdentityDecoder)
	case *ast.Image:
		n.Destination = text.NewSingleLineValue(b.resolve(p.file, n.Destination.Value(source)), text.IdentityDecoder)
		b.measure(n, source)
	case *ast.Paragraph:
		if p.summary == "" && !ghtml.IsInTightBlock(n) {
			p.summary = shorten(plain(n, source), 180)
		}
	case *ast.Text:
		p.note(n.Value.Str(source))
	case *ast.CodeSpan:
		p.note(n.Value.Value(source))
	case *ast.CodeBlock:
		p.note(n.Value.Str(source))
	}
}

// measure notes the size of a picture, so that the page does not jump when it comes.
func (b *book) measure(n *ast.Image, source []byte) {
	file, found := strings.CutPrefix(n.Destination.Value(source), root)
	if !found || path.Ext(file) != ".jpg" {
		return
	}
	picture, err := fs.ReadFile(b.files, file)
	if err != nil {
		return // resolve has noted it
	}
	size, err := jpeg.DecodeConfig(bytes.NewReader(picture))
	if err != nil {
		b.flaw(file, "%v", err)
		return
	}
	n.SetAttribute("size", text.NewMultiLineValue(fmt.Sprintf(" width=\"%d\" height=\"%d\"", size.Width, size.Height), text.IdentityDecoder))
}

// heading gives a heading its anchor. The second of a name gets -1 behind it, the third -2.
func (p *page) heading(n *ast.Heading, source []byte) {
	title := plain(n, source)
	anchor := slug(title)
	for i := 1; p.anchors[anchor]; i++ {
		anchor = fmt.Sprintf("%s-%d", slug(title), i)
	}
	p.anchors[anchor] = true
	n.SetAttribute("id", text.NewMultiLineValue(anchor, text.IdentityDecoder))
	if n.Level == 1 && p.title == "" {
		p.title, anchor = title, ""
	} else {
		p.contents = append(p.contents, heading{Level: n.Level, Anchor: anchor, Text: title})
	}
	p.sections = append(p.sections, section{anchor: anchor, title: title})
}

// note keeps text for search, under the heading it stands below.
func (p *page) note(words string) {
	if len(p.sections) == 0 {
		p.sections = append(p.sections, section{title: p.file})
	}
	last := &p.sections[len(p.sections)-1]
	if last.text.Len() > 0 {
		last.text.WriteByte(' ')
	}
	last.text.WriteString(words)
}

// shorten cuts a text behind a word.
func shorten(s string, most int) string {
	s = strings.Join(strings.Fields(s), " ")
	if len(s) <= most {
		return s
	}
	cut := strings.LastIndexByte(s[:most], ' ')
	return strings.TrimRight(s[:max(cut, 0)], " ,;:.") + " …"
}

func writeNothing(io.Writer, []byte, ast.Node, bool, renderer.Context) (ast.WalkStatus, error) {
	return ast.WalkSkipChildren, nil
}

func writeHeading(w io.Writer, source []byte, node ast.Node, entering bool, _ renderer.Context) (ast.WalkStatus, error) {
	n := node.(*ast.Heading)
	id, _ := n.Attribute("id")
	anchor := id.Value(source)
	if entering {
		fmt.Fprintf(w, "<h%d id=\"%s\">", n.Level, html.EscapeString(anchor))
		return ast.WalkContinue, nil
	}
	if n.Level > 1 {
		fmt.Fprintf(w, " <a class=\"anchor\" href=\"#%s\" aria-label=\"Link to: %s\">#</a>", html.EscapeString(anchor), html.EscapeString(plain(n, source)))
	}
	fmt.Fprintf(w, "</h%d>\n", n.Level)
	return ast.WalkContinue, nil
}

func writeCode(w io.Writer, source []byte, node ast.Node, entering bool, _ renderer.Context) (ast.WalkStatus, error) {
	if entering {
		n := node.(*ast.CodeBlock)
		writeBlock(w, n.Info.Str(source), n.Value.Str(source))
	}
	return ast.WalkSkipChildren, nil
}

// writeBlock writes a block of code, with what its first line says above it.
func writeBlock(w io.Writer, info, code string) {
	_, _ = io.WriteString(w, "<figure class=\"code\">")
	if label := labelOf(info); label != "" {
		fmt.Fprintf(w, "<figcaption>%s</figcaption>", html.EscapeString(label))
	}
	_, _ = io.WriteString(w, "<pre><code>")
	_, _ = io.WriteString(w, colour(info, code))
	_, _ = io.WriteString(w, "</code></pre></figure>\n")
}

// labelOf says what a block of code is: its language, and where it is run, or the file it stands in.
func labelOf(info string) string {
	kind, rest, _ := strings.Cut(info, " ")
	switch kind {
	case "":
		return ""
	case "yaml":
		if rest != "" {
			return rest
		}
	case "sh":
		if rest == "server" {
			return "Shell, in a terminal of its own"
		}
		return "Shell"
	}
	name := map[string]string{"http": "HTTP", "c8ql": "C8QL", "explain": "C8QL and its plan", "json": "JSON", "go": "Go",
		"js": "JavaScript", "python": "Python", "yaml": "YAML", "text": "Output"}[kind]
	if name == "" {
		name = kind
	}
	if rest != "" {
		name += ", at " + rest
	}
	return name
}

// writeImage writes a picture that is loaded when it comes into view, and leads to itself in its full size.
func writeImage(w io.Writer, source []byte, node ast.Node, entering bool, _ renderer.Context) (ast.WalkStatus, error) {
	if entering {
		n := node.(*ast.Image)
		size, _ := n.Attribute("size")
		from := html.EscapeString(n.Destination.Value(source))
		fmt.Fprintf(w, "<a class=\"picture\" href=\"%s\"><img src=\"%s\" alt=\"%s\"%s loading=\"lazy\"></a>", from, from, html.EscapeString(plain(n, source)), size.Value(source))
	}
	return ast.WalkSkipChildren, nil
}

// writeTable puts a table into a frame that scrolls when the page is narrow.
func writeTable(w io.Writer, _ []byte, _ ast.Node, entering bool, _ renderer.Context) (ast.WalkStatus, error) {
	if entering {
		_, _ = io.WriteString(w, "<div class=\"table\"><table>\n")
	} else {
		_, _ = io.WriteString(w, "</table></div>\n")
	}
	return ast.WalkContinue, nil
}
