// Command kubeschemas validates objects against the schemas that an API server serves (/openapi/v2), as
// kubectl does before it sends them: types, required and unknown fields.
//
// Arguments are such files. On standard input it reads a JSON list of objects; on standard output it writes
// {FILE: [{"known": BOOL, "errors": […]}]}, one entry for each object; known is false for kinds that are not part of Kubernetes.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"

	openapi_v2 "github.com/google/gnostic-models/openapiv2"
	"k8s.io/kube-openapi/pkg/util/proto"
	"k8s.io/kube-openapi/pkg/util/proto/validation"
)

type judged struct {
	Known  bool     `json:"known"`
	Errors []string `json:"errors"`
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("kubeschemas: ")
	var objects []map[string]any
	if err := json.NewDecoder(os.Stdin).Decode(&objects); err != nil {
		log.Fatalf("standard input: %v", err)
	}
	result := map[string][]judged{}
	for _, path := range os.Args[1:] {
		kinds, err := read(path)
		if err != nil {
			log.Fatalf("%s: %v", path, err)
		}
		found := []judged{}
		for _, object := range objects {
			found = append(found, judge(object, kinds))
		}
		result[path] = found
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatalln(err)
	}
}

// read returns the schemas of a release by "apiVersion kind".
func read(path string) (map[string]proto.Schema, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	document, err := openapi_v2.ParseDocument(raw)
	if err != nil {
		return nil, err
	}
	models, err := proto.NewOpenAPIData(document)
	if err != nil {
		return nil, err
	}
	kinds := map[string]proto.Schema{}
	for _, name := range models.ListModels() {
		schema := models.LookupModel(name)
		listed, _ := schema.GetExtensions()["x-kubernetes-group-version-kind"].([]any)
		for _, each := range listed {
			if names, ok := named(each); ok {
				kinds[names] = schema
			}
		}
	}
	return kinds, nil
}

func named(each any) (string, bool) {
	parts, ok := each.(map[any]any)
	if !ok {
		return "", false
	}
	group, version, kind := parts["group"], parts["version"], parts["kind"]
	if group == "" {
		return fmt.Sprintf("%v %v", version, kind), true
	}
	return fmt.Sprintf("%v/%v %v", group, version, kind), true
}

func judge(object map[string]any, kinds map[string]proto.Schema) judged {
	name := fmt.Sprintf("%v %v", object["apiVersion"], object["kind"])
	schema, known := kinds[name]
	if !known {
		return judged{Known: false, Errors: []string{}}
	}
	errs := []string{}
	for _, err := range validation.ValidateModel(object, schema, name) {
		errs = append(errs, err.Error())
	}
	return judged{Known: true, Errors: errs}
}
