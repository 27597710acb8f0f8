package globals

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
)

const maxFormParts = 10_000

// formPart is one entry of a FormData.
type formPart struct {
	Name     string `json:"name"`
	IsFile   bool   `json:"isFile"`
	Filename string `json:"filename"`
	Type     string `json:"type"`
	Content  []byte `json:"content"`
}

func parseMultipart(contentType string, body []byte) ([]formPart, error) {
	mediaType, parameters, err := mime.ParseMediaType(contentType)
	if err != nil || mediaType != "multipart/form-data" {
		return nil, errors.New("the content type of a form must be multipart/form-data or application/x-www-form-urlencoded")
	}
	if !bytes.Contains(body, []byte("--"+parameters["boundary"]+"--")) { // multipart.Reader mistakes a truncated part header for the end
		return nil, errors.New("the form is malformed: its final boundary is missing")
	}
	reader := multipart.NewReader(bytes.NewReader(body), parameters["boundary"])
	for parts := []formPart{}; len(parts) <= maxFormParts; {
		part, err := readPart(reader)
		if err == io.EOF { // a wrapped EOF means a truncated form
			return parts, nil
		}
		if err != nil {
			return nil, fmt.Errorf("the form is malformed: %w", err)
		}
		parts = append(parts, part)
	}
	return nil, fmt.Errorf("a form has at most %d parts", maxFormParts)
}

func readPart(reader *multipart.Reader) (formPart, error) {
	part, err := reader.NextRawPart()
	if err != nil {
		return formPart{}, err
	}
	_, disposition, err := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
	name, hasName := disposition["name"]
	if err != nil || !hasName {
		return formPart{}, errors.New("a part has no name")
	}
	out := formPart{Name: name, Type: cmp.Or(part.Header.Get("Content-Type"), "text/plain")}
	out.Filename, out.IsFile = disposition["filename"]
	out.Content, err = io.ReadAll(part)
	return out, err
}
