package layouts

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// fileID matches the IDs of files, which are random.
var fileID = regexp.MustCompile(`file-[0-9a-f]{32}`)

const chunkBytes = 192 << 10

func filesArea() area {
	return area{
		name: "files", period: 8, turns: 8, collections: []string{"albums"},
		definitions: []string{
			`POST /collection {"name":"albums","placement":PLACED(customer),"files":{"types":["text/*"]}}`,
			deploy("read-files", "", `(keys, db, {files}) => keys.map(key => files.get('albums', key, 'label', {length: 9})?.join())`),
			deploy("stamp", "", `(key, db, {files}) => db.get('albums', key) && [files.remove('albums', key, 'photo'),
				files.put('albums', key, 'label', 'stamped', {type: 'text/plain'}), files.get('albums', key, 'label').length]`),
		},
		begin: func(p *program) {
			p.load("albums", p.albums(), p.order)
			for _, k := range p.most(p.albums()) {
				p.putFile(fmt.Sprintf("/files/albums/~%s/label", k)).auxiliary = true
			}
		},
		next: (*program).useFile,
		end: func(p *program) {
			for _, k := range p.albums() { // their customers may have moved
				p.send("get", "GET /files/albums/~%s/label", k)
			}
		},
	}
}

// albums returns one key for each customer, so that steps meet.
func (p *program) albums() (keys []key) {
	for _, letter := range everybody {
		keys = append(keys, p.keys('o', string(letter))[0])
	}
	return keys
}

func (p *program) useFile() {
	k := oneOf(p, p.albums()...)
	switch path := fmt.Sprintf("/files/albums/~%s/%s", k, oneOf(p, "label", "label", "photo")); p.IntN(10) {
	case 0:
		p.putFile(path, "If-None-Match", oneOf(p, "", "*"))
	case 1:
		p.putPieces(path)
	case 2:
		p.send("range", "GET %s", path).run = func(u *user) answer { return u.send(u.current.request, "Range", "bytes=2-5") }
	case 3:
		p.send("remove", "DELETE %s", path)
	case 4:
		p.read("link", step{request: "POST " + path + "/link {}", run: func(u *user) answer {
			a := u.send(u.current.request)
			if !a.ok() {
				return a
			}
			return u.sendOnce(fmt.Sprint("GET ", member(a.body, "url")), []string{"Authorization", ""})
		}})
	case 5:
		p.send("replace the document", "POST /document/albums?overwriteMode=replace&returnNew=true %s", p.order(k))
	case 6:
		p.send("remove the document", "DELETE /document/albums/~%s?returnOld=true", k)
	case 7:
		p.read("query", step{request: cursor("FOR p IN albums SORT p.name RETURN p._files.label.size"), scans: true})
	case 8:
		p.read("read in a function", step{request: "POST /functions/read-files/call " + array(p.sample(p.albums(), 3), lookup)})
	case 9:
		p.send("write in a function", "POST /functions/stamp/call %s", lookup(k))
	}
}

func (p *program) putFile(path string, headers ...string) *step {
	headers = append(headers, "Content-Type", "text/plain")
	request := "PUT " + path + " " + strings.Repeat(p.city()+" and ", oneOf(p, 1, 1000))
	return p.add("put", step{request: request, run: func(u *user) answer { return u.send(request, headers...) }})
}

func (p *program) putPieces(path string) {
	path += fmt.Sprintf("?upload=%d-%d", p.seed, len(p.steps))
	p.send("resume", "PUT %s", path).run = func(u *user) answer {
		piece := func(from, length int) answer {
			return u.send("PUT "+path+" "+strings.Repeat("x", length), "Content-Type", "text/plain",
				"Content-Range", fmt.Sprintf("bytes %d-%d/%d", from, from+length-1, chunkBytes+1))
		}
		if a := piece(0, chunkBytes); a.status != http.StatusAccepted {
			return a
		}
		return success([]any{u.send("GET " + path).body, piece(chunkBytes, 1).body})
	}
}
