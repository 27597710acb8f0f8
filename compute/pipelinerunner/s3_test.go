package pipelinerunner_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/selvedge-db/selvedge/compute/remote"
	"github.com/selvedge-db/selvedge/internal/seaweedtest"
	"github.com/selvedge-db/selvedge/rowfile/parquetfile"
)

const bucketSecret = "a long secret"

// bucket is a location with a client of the bucket "plant" in a real object store.
type bucket struct {
	*location
	client *minio.Client
	url    string
}

func TestS3(t *testing.T) {
	t.Parallel()
	address := seaweedtest.Start(t, "edge", bucketSecret)
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4("edge", bucketSecret, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]func(*bucket){"guide": runArchive, "source": readObjectsOnce, "positions": resumeWithinObjects, "sink": repeatUpload, "folders": writeManyFolders,
		"stored": continueStoredBatch, "format": correctFormat} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := &bucket{location: newNetworkedLocation(t, loopback), client: client, url: "http://" + address}
			b.setSecret("s3", bucketSecret)
			b.await(func() (any, bool) {
				_ = client.MakeBucket(t.Context(), "plant", minio.MakeBucketOptions{}) // an earlier attempt may have made it
				_, err := client.PutObject(t.Context(), "plant", "probe-"+name, strings.NewReader("x"), 1, minio.PutObjectOptions{})
				return err, err == nil
			})
			test(b)
		})
	}
}

func (b *bucket) options(path string) string {
	return "type = 's3', endpoint.url = '" + b.url + "', bucket.name = 'plant', aws.access.key = 'edge', aws.secret.key.secret = 's3', object.path = '" + path + "'"
}

func (b *bucket) put(key, content string) {
	b.t.Helper()
	_, err := b.client.PutObject(b.t.Context(), "plant", key, strings.NewReader(content), int64(len(content)), minio.PutObjectOptions{DisableMultipart: true, DisableContentSha256: true})
	b.check(err)
}

// contents returns "FOLDER: CONTENT" for each object below a prefix, sorted.
func (b *bucket) contents(prefix string) (list []string) {
	for info := range b.client.ListObjectsIter(b.t.Context(), "plant", minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		b.check(info.Err)
		object, err := b.client.GetObject(b.t.Context(), "plant", info.Key, minio.GetObjectOptions{})
		b.check(err)
		data, err := io.ReadAll(object)
		b.check(errors.Join(err, object.Close()))
		list = append(list, path.Dir(info.Key)+": "+string(data))
	}
	slices.Sort(list)
	return list
}

func runArchive(b *bucket) {
	b.put("uploads/1.jsonl", `{"line":"a","parts":1}`+"\n"+`{"line":"b","parts":2}`+"\n")
	b.deploy(guideProgram(b.t, "connectors.md", 2, b.url))
	b.await(func() (any, bool) { got := b.contents("history/"); return got, len(got) == 2 })
	got := readUncommitted(b.t, b.options("history/line=b/")+", map.type = 'parquet'", bucketSecret, nil, 1)[0]
	if string(got.Payload) != `{"line":"b","parts":2}` || !strings.HasSuffix(got.Key, ".parquet") {
		b.t.Errorf("%s has %s, %v", got.Key, got.Payload, got.Err)
	}
}

func compressed(text string) string {
	var file bytes.Buffer
	w := gzip.NewWriter(&file)
	_, _ = io.WriteString(w, text) // a buffer does not fail
	_ = w.Close()
	return file.String()
}

func readObjectsOnce(b *bucket) {
	b.put("in/m.jsonl", "{\"v\":1}\nbroken\n\n{\"v\":2}")
	b.put("in/n.json.gz", compressed("[\n{\"v\":3}\n]"))
	b.put("in/o.zip", "PK\x03\x04 no archive")
	b.put("in/_SUCCESS", "")
	b.deploy(copyProgram(b.options("in/") + ", poll.interval = '1 sec'"))
	b.awaitMessages("out", ":1}", ":2}", ":3}")
	b.awaitMessages("p-faults", `"key":"in/m.jsonl","row":2`, "the rest of the object cannot be read")
	b.stop()
	b.put("in/m.jsonl", "{\"v\":1}\nbroken\n\n{\"v\":2}") // the same content
	b.put("in/a.jsonl", `{"v":4}`)                        // an earlier key
	b.start()
	b.awaitMessages("out", ":1}", ":2}", ":3}", ":4}")
	b.put("in/a.jsonl", `{"v":5}`)
	b.awaitMessages("out", ":1}", ":2}", ":3}", ":4}", ":5}")
}

func correctFormat(b *bucket) {
	var file bytes.Buffer
	w, err := parquetfile.NewWriter(&file, b.t.TempDir())
	b.check(err)
	b.check(errors.Join(w.Write([]byte(`{"v":1}`)), w.Close()))
	b.put("typed/1", file.String())
	b.deploy(copyProgram(b.options("typed/")))
	b.awaitMessages("p-faults", "the input is parquet; correct map.type")
	b.deploy(copyProgram(b.options("typed/") + ", map.type = 'parquet'"))
	b.awaitMessages("out", ":1}")
}

// resumeWithinObjects crashes after each row. The Parquet file is large enough to be read in ranges.
func resumeWithinObjects(b *bucket) {
	b.put("csv/1.csv", "v;other\r\n0;a\r\n1;b\r\n")
	b.put("csv/2.csv.gz", compressed("2\n3\n"))
	var file bytes.Buffer
	w, err := parquetfile.NewWriter(&file, b.t.TempDir())
	b.check(err)
	noise, random := make([]byte, 400<<10), rand.NewChaCha8([32]byte{})
	for i := range 6 {
		_, _ = random.Read(noise) // it does not fail
		b.check(w.Write(fmt.Appendf(nil, `{"v":%d,"w":"%x"}`, i, noise)))
	}
	b.check(w.Close())
	if file.Len() <= 4<<20 {
		b.t.Errorf("the file has only %d bytes", file.Len())
	}
	b.put("parquet/1", file.String())
	for format, rows := range map[string]int{"csv": 4, "parquet": 2} {
		var committed []remote.Message
		for i := range rows {
			m := readUncommitted(b.t, b.options(format+"/")+", map.type = '"+format+"'", bucketSecret, committed, 1)[0]
			if committed = append(committed, m); !bytes.HasPrefix(m.Payload, fmt.Appendf(nil, `{"v":%d`, i)) {
				b.t.Errorf("row %d of %s is %.50s, %v", i, format, m.Payload, m.Err)
			}
		}
	}
}

// repeatUpload crashes after an upload and before its commit, and has more rows at the next start.
func repeatUpload(b *bucket) {
	store, err := url.Parse(b.url)
	b.check(err)
	var losesAnswers atomic.Bool
	losesAnswers.Store(true)
	proxy := httputil.NewSingleHostReverseProxy(store)
	proxy.ModifyResponse = func(r *http.Response) error {
		if losesAnswers.Load() && r.StatusCode == http.StatusOK {
			r.StatusCode = http.StatusBadGateway
		}
		return nil
	}
	server := httptest.NewServer(proxy)
	defer server.Close()
	b.url = server.URL
	b.deploy(sendProgram(b.options("out/{{w}}") + ", flush.interval = '1 sec', map.payload = '{\"n\": {{v}}}'"))
	b.publish("s", `{"v":1,"w":"a"}`, `{"v":2,"w":"b"}`, `{"v":3,"w":"a"}`, `{"v":4,"w":".."}`)
	b.awaitStatus("502")
	b.publish("s", `{"v":5,"w":"a"}`)
	b.awaitEach("p-r-outbox", `"v":5`)
	b.stop()
	losesAnswers.Store(false)
	b.start()
	b.await(func() (any, bool) { got := b.contents("out/"); return got, strings.Contains(fmt.Sprint(got), `"n":5`) })
	if got, want := b.contents("out/"), []string{"out/a: {\"n\":1}\n{\"n\":3}\n", "out/a: {\"n\":5}\n", "out/b: {\"n\":2}\n"}; !slices.Equal(got, want) {
		b.t.Errorf("the objects are %q, want %q", got, want)
	}
	b.awaitMessages("p-faults", "cannot be a part of object.path")
}

// writeManyFolders has more folders than one batch takes.
func writeManyFolders(b *bucket) {
	b.deploy(sendProgram(b.options("many/{{v}}") + ", flush.interval = '1 sec'"))
	rows := make([]string, 120)
	for i := range rows {
		rows[i] = fmt.Sprintf(`{"v":%d,"w":"a"}`, i)
	}
	b.publish("s", rows...)
	b.await(func() (any, bool) { n := len(b.contents("many/")); return n, n == len(rows) })
}
