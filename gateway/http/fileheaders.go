package http

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
)

var (
	contentRangePattern = regexp.MustCompile(`^bytes (?:(\d{1,18})-(\d{1,18})|\*)/(?:(\d{1,18})|\*)$`)
	rangePattern        = regexp.MustCompile(`^bytes=(\d*)-(\d*)$`)
	// passiveTypes are those that a browser shows without running anything.
	passiveTypes = regexp.MustCompile(`^(image/(png|apng|jpeg|gif|webp|avif|bmp)|(audio|video)/[\w.-]+|text/plain|application/json)(;|$)`)
	// codeTypes are those that a page can load as a script, a worker or a style sheet.
	codeTypes = regexp.MustCompile(`^(text|application)/((x-)?(java|ecma|j|live)script[\d.]*|css|wasm)(;|$)`)
)

// decimal converts digits that a pattern has matched. It saturates, and returns files.Unknown for none.
func decimal(digits string) int64 {
	if digits == "" {
		return files.Unknown
	}
	n, _ := strconv.ParseInt(digits, 10, 63)
	return n
}

// parseContentRange reads "bytes FROM-TO/TOTAL". A star as the range is an empty piece, and as the total an unknown one.
func parseContentRange(text string) (p files.Piece, ok bool) {
	m := contentRangePattern.FindStringSubmatch(text)
	if m == nil {
		return p, false
	}
	if p.Total = decimal(m[3]); m[1] == "" {
		return p, true
	}
	p.From = decimal(m[1])
	p.Length = decimal(m[2]) - p.From + 1
	return p, p.Length > 0 && (p.Total == files.Unknown || p.From+p.Length <= p.Total)
}

func contentRange(p files.Piece) string {
	span, total := "*", "*"
	if p.Length > 0 {
		span = fmt.Sprintf("%d-%d", p.From, p.From+p.Length-1)
	}
	if p.Total != files.Unknown {
		total = strconv.FormatInt(p.Total, 10)
	}
	return "bytes " + span + "/" + total
}

// pieceOf returns the part of a file that an upload carries.
func pieceOf(hr *http.Request) (files.Piece, error) {
	text, encoding := hr.Header.Get("Content-Range"), hr.Header.Get("Content-Encoding")
	p, ok := parseContentRange(text)
	switch {
	case encoding != "" && encoding != "identity":
		return p, api.Fail(api.BadParameter, "Content-Encoding %s: a file is stored as it is sent, so leave the header out", quote(encoding))
	case text == "":
		return files.Piece{Length: hr.ContentLength, Total: hr.ContentLength}, nil
	case !ok:
		return p, api.Fail(api.BadParameter, "Content-Range %s: want bytes FROM-TO/TOTAL, where TO is the last byte of the piece", quote(text))
	case query(hr.URL.RawQuery).get("upload") == "":
		return p, api.Fail(api.BadParameter, "Content-Range needs the parameter upload, with the same id for all pieces")
	case hr.ContentLength >= 0 && hr.ContentLength != p.Length:
		return p, api.Fail(api.BadParameter, "Content-Range names %d bytes, and the body has %d", p.Length, hr.ContentLength)
	}
	return p, nil
}

func fileCondition(h http.Header) files.Condition {
	hashes := func(name string, hashOf func(tag string) string) (list []string) {
		for tag := range strings.SplitSeq(strings.Join(h[name], ","), ",") {
			if tag = strings.TrimSpace(tag); tag != "" {
				list = append(list, hashOf(tag))
			}
		}
		return list
	}
	return files.Condition{Match: hashes(ifMatch, strong), NoneMatch: hashes(ifNoneMatch, unquote)}
}

// selectRange applies the preconditions and the range of a download. Several ranges, or a malformed one, select the whole file (RFC 9110, 14.2).
func selectRange(hr *http.Request, info files.Info) (status int, part files.Piece, err error) {
	cond, none := fileCondition(hr.Header), files.Piece{Total: info.Size}
	if err := (files.Condition{Match: cond.Match}).Check(info.SHA256); err != nil {
		return http.StatusPreconditionFailed, none, err
	}
	if cond.Check(info.SHA256) != nil {
		return http.StatusNotModified, none, nil
	}
	whole := files.Piece{Length: info.Size, Total: info.Size}
	m, ifRange := rangePattern.FindStringSubmatch(hr.Header.Get("Range")), hr.Header.Get("If-Range")
	if m == nil || m[1]+m[2] == "" || hr.Method != http.MethodGet || ifRange != "" && strong(ifRange) != info.SHA256 || info.Size == 0 {
		return http.StatusOK, whole, nil
	}
	from, to := decimal(m[1]), decimal(m[2])
	switch {
	case from == files.Unknown:
		from, to = max(info.Size-to, 0), info.Size
	case to == files.Unknown:
		to = info.Size
	case to < from:
		return http.StatusOK, whole, nil
	}
	if from >= info.Size {
		return http.StatusRequestedRangeNotSatisfiable, none, api.Fail(errcode.RangeNotSatisfiable, "the file has %d bytes", info.Size)
	}
	return http.StatusPartialContent, files.Piece{From: from, Length: min(to+1, info.Size) - from, Total: info.Size}, nil
}

// describeRange sets the headers of a reply that has the first length bytes of a part.
func describeRange(h http.Header, status int, part files.Piece, length int64) {
	if status != http.StatusNotModified {
		h.Set("Content-Length", strconv.FormatInt(length, 10))
	}
	if status == http.StatusPartialContent {
		h.Set("Content-Range", contentRange(part))
	}
	if length < part.Length {
		h.Set(peer.PieceHeader, contentRange(part))
	}
}

// describeFile sets the headers of a download. A sandbox does not restrain a script that a page includes, so code keeps its type
// only if the request has a credential that no browser adds by itself (byProgram).
func describeFile(h http.Header, info files.Info, download, byProgram bool) {
	disposition := "inline"
	if download || !passiveTypes.MatchString(info.Type) {
		disposition = "attachment"
	}
	if !byProgram && codeTypes.MatchString(info.Type) {
		info.Type = "application/octet-stream"
	}
	ascii := strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' || strings.ContainsRune(`"\/%;`, r) {
			return '_'
		}
		return r
	}, info.Name)
	h.Set("Content-Disposition", disposition+`; filename="`+ascii+`"; filename*=UTF-8''`+strings.ReplaceAll(url.QueryEscape(info.Name), "+", "%20"))
	h.Set("Content-Type", info.Type)
	h.Set("Etag", `"`+info.SHA256+`"`)
	h.Set("Selvedge-File-Id", info.ID)
	h.Set("Accept-Ranges", "bytes")
	markUntrusted(h)
}

// markUntrusted keeps uploaded bytes out of this origin, and out of shared caches.
func markUntrusted(h http.Header) {
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; img-src 'self' data:; media-src 'self'; style-src 'unsafe-inline'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "private, no-cache")
}
