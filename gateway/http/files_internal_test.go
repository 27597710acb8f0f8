package http

import (
	"net/http"
	"testing"

	"github.com/selvedge-db/selvedge/api/files"
)

func FuzzFileHeaders(f *testing.F) {
	for _, seed := range []string{"bytes 0-1/2", "bytes */*", "bytes=-0", "bytes=1-", BlobFormOf("{}", "x")} {
		f.Add(seed, uint32(5))
	}
	f.Fuzz(func(t *testing.T, text string, size uint32) {
		if p, ok := parseContentRange(text); ok {
			if again, _ := parseContentRange(contentRange(p)); again != p {
				t.Error(p, again)
			}
		}
		var info files.Info
		info.Size = int64(size)
		if _, p, _ := selectRange(&http.Request{Method: "GET", Header: http.Header{"Range": {text}}}, info); p.From < 0 || p.Length < 0 || p.From+p.Length > info.Size {
			t.Error(p)
		}
		_, _ = parseBlobForm(formType+"; boundary=X", []byte(text))
	})
}

func BlobFormOf(meta, content string) string {
	return crlf("--X", `Content-Disposition: form-data; name="value"; filename="a"`, "Content-Type: image/png", "", content,
		"--X", `Content-Disposition: form-data; name="meta"`, "", meta, "--X--")
}
