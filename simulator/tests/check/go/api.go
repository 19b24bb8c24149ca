package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"
)

const account = "/var/run/secrets/kubernetes.io/serviceaccount/"

type metadata struct {
	Name              string            `json:"name,omitempty"`
	GenerateName      string            `json:"generateName,omitempty"`
	UID               string            `json:"uid,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	DeletionTimestamp string            `json:"deletionTimestamp,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Finalizers        []string          `json:"finalizers,omitempty"`
	OwnerReferences   []fields          `json:"ownerReferences,omitempty"`
}

// object has the fields that the controller reads, of all kinds.
type object struct {
	Metadata metadata
	Data     map[string]string
	Spec     struct {
		Title    string
		Replicas int
	}
	Items []object
}

type fields = map[string]any

type statusError int

func (e statusError) Error() string { return http.StatusText(int(e)) }

type api struct {
	client *http.Client
	token  string
}

func mustRead(path string) []byte {
	content, err := os.ReadFile(path)
	if err != nil {
		log.Fatal(err)
	}
	return content
}

func newAPI() *api {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(mustRead(account + "ca.crt"))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	return &api{&http.Client{Transport: transport}, string(mustRead(account + "token"))}
}

func (a *api) open(method, path string, body fields) (io.ReadCloser, error) {
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body)
	}
	request, err := http.NewRequest(method, "https://"+os.Getenv("KUBERNETES_SERVICE_HOST")+path, bytes.NewReader(encoded))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	reply, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	if reply.StatusCode >= 400 {
		reply.Body.Close()
		return nil, fmt.Errorf("%s %s: %w", method, path, statusError(reply.StatusCode))
	}
	return reply.Body, nil
}

func (a *api) call(method, path string, body fields) (result object, err error) {
	reply, err := a.open(method, path, body)
	if err != nil {
		return result, err
	}
	defer reply.Close()
	text, err := io.ReadAll(reply)
	if err != nil {
		return result, err
	}
	return result, json.Unmarshal(text, &result)
}

// cache follows one resource as the informers of client-go did before 0.35: it starts with a list that may be stale.
type cache struct {
	mutex   sync.Mutex
	objects map[string]object
	synced  chan struct{}
}

// follow calls changed after each list, and with the type of each event.
func follow(a *api, path string, changed func(event string)) *cache {
	c := &cache{synced: make(chan struct{})}
	markSynced := sync.OnceFunc(func() { close(c.synced) })
	go func() {
		for version := "0"; ; version = "" {
			list, err := a.call(http.MethodGet, path+"?resourceVersion="+version, nil)
			if err == nil {
				c.replace(list.Items)
				markSynced()
				changed("LISTED")
				err = c.watch(a, path+"?watch=true&resourceVersion="+list.Metadata.ResourceVersion, changed)
			}
			log.Print(err)
			time.Sleep(time.Second)
		}
	}()
	return c
}

func (c *cache) replace(items []object) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.objects = map[string]object{}
	for _, item := range items {
		c.objects[item.Metadata.Name] = item
	}
}

func (c *cache) watch(a *api, path string, changed func(string)) error {
	stream, err := a.open(http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer stream.Close()
	for events := json.NewDecoder(stream); ; {
		var event struct {
			Type   string
			Object object
		}
		if err := events.Decode(&event); err != nil || event.Type == "ERROR" {
			return fmt.Errorf("the watch of %s has ended: %v", path, err)
		}
		c.mutex.Lock()
		c.objects[event.Object.Metadata.Name] = event.Object
		if event.Type == "DELETED" {
			delete(c.objects, event.Object.Metadata.Name)
		}
		c.mutex.Unlock()
		changed(event.Type)
	}
}

func (c *cache) list() []object {
	<-c.synced
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return slices.Collect(maps.Values(c.objects))
}
