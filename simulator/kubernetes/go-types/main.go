// Command go-types prints the table of Kubernetes' Go types that the simulated API server embeds: each field's
// protobuf number, JSON name and type, in declaration order. The format is described in src/api/types/messages.rs.
//
//	go run . >../src/api/types/messages.txt
package main

import (
	"fmt"
	"log"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/client-go/kubernetes/scheme"
	apiregistration "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

// The table's codes for the types that have their own JSON encoding.
var specialTypes = map[string]string{
	"Time": "T", "MicroTime": "U", "Quantity": "q", "IntOrString": "x",
	"RawExtension": "j", "FieldsV1": "j", "JSON": "j", "ExtraValue": "e",
}

// The line of each message, by name.
var lines = map[string]string{}

func main() {
	if err := apiextensions.AddToScheme(scheme.Scheme); err != nil {
		log.Fatal(err)
	}
	if err := apiregistration.AddToScheme(scheme.Scheme); err != nil {
		log.Fatal(err)
	}
	stable := regexp.MustCompile(`^v\d+$`)
	for gvk, goType := range scheme.Scheme.AllKnownTypes() {
		_, isObject := goType.FieldByName("ObjectMeta")
		if stable.MatchString(gvk.Version) && (isObject || gvk.Kind == "Status" || gvk.Kind == "DeleteOptions") {
			addMessage(goType)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(lines)) {
		fmt.Println(lines[name])
	}
}

// addMessage adds the line of a struct and of every struct in it, and returns its name, such as core.v1.Pod.
func addMessage(goType reflect.Type) string {
	group, version := path.Split(goType.PkgPath())
	name := path.Base(group) + "." + version + "." + goType.Name()
	if _, known := lines[name]; known {
		return name
	}
	lines[name] = "" // ends the recursion of JSONSchemaProps
	words := []string{name}
	for index := range goType.NumField() {
		if field := goType.Field(index); field.Tag.Get("protobuf") != "" {
			words = append(words, describeField(field))
		}
	}
	lines[name] = strings.Join(words, " ")
	return name
}

func describeField(field reflect.StructField) string {
	number := strings.Split(field.Tag.Get("protobuf"), ",")[1]
	name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
	if name == "" && field.Anonymous {
		return number + "::^" + typeCode(field.Type)
	}
	if name == "" {
		name = field.Name
	}
	return number + ":" + name + ":" + typeCode(field.Type) + zeroValueFlags(field.Type, options)
}

func typeCode(goType reflect.Type) string {
	if code, isSpecial := specialTypes[goType.Name()]; isSpecial {
		return code
	}
	switch goType.Kind() {
	case reflect.Pointer:
		return typeCode(goType.Elem())
	case reflect.Struct:
		return "=" + addMessage(goType)
	case reflect.Map:
		return "%" + typeCode(goType.Elem())
	case reflect.Slice:
		if goType.Elem().Kind() == reflect.Uint8 {
			return "y"
		}
		return "*" + typeCode(goType.Elem())
	case reflect.String:
		return "s"
	case reflect.Bool:
		return "b"
	case reflect.Int32, reflect.Int64:
		return "i"
	case reflect.Float64:
		return "d"
	}
	log.Fatalf("failed to describe %s: add a code for it", goType)
	return ""
}

// zeroValueFlags says what encoding/json writes for a field that is zero. `omitempty` never omits a struct.
func zeroValueFlags(goType reflect.Type, options string) string {
	kind := goType.Kind()
	flags := ""
	if kind == reflect.Pointer {
		flags = "!"
	}
	switch {
	case strings.Contains(options, "omitzero"), strings.Contains(options, "omitempty") && kind != reflect.Struct:
		return flags
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Map,
		slices.Contains([]string{"T", "U", "j"}, typeCode(goType)):
		return flags + "?"
	}
	return "+"
}
