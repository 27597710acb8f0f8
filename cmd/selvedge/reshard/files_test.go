package reshard

func copiesFiles(l location) {
	l.send(`POST /collection {"name":"photos"}`, `POST /document/photos [{"_key":"a","n":1},{"_key":"b","n":2},{"_key":"c","n":3},{"_key":"d","n":4}]`,
		`PUT /files/photos/a/f kept`, `PUT /files/photos/b/f old`, `PUT /files/photos/c/f removed`, `PUT /files/photos/d/f moved`)
	const notCopied = `{"_files":{"lost":{"id":"not-copied","sha256":"0","size":1,"type":"a/b"}}}`
	l.send(`PATCH /document/photos/a `+notCopied, `PATCH /document/photos/d `+notCopied)
	o := options("photos", "n")
	l.before("/files/photos/b/", func() { l.send(`PUT /files/photos/b/f replaced`, `DELETE /files/photos/c/f`) }).start(o)
	copied := l.client().File("photos2", "a", "f")
	first, err := copied.Info(l.Context())
	l.Must(err)
	l.send(`PATCH /document/photos/a {"more":1}`, `PATCH /document/photos/d {"n":5}`, `PUT /collection/photos/properties {"files":{"maxSize":1}}`)
	l.finish(o)
	for key, want := range map[string]string{"a": "kept", "b": "replaced", "c": "file-not-found", "d": "moved"} {
		l.expect("GET /files/photos2/"+key+"/f", want)
	}
	l.expect("GET /document/photos2/a", "not-copied")
	l.expect("GET /document/photos2/d", "not-copied")
	if second, err := copied.Info(l.Context()); second != first {
		l.Errorf("an unchanged file was uploaded again: %v, %v", second, err)
	}
}
