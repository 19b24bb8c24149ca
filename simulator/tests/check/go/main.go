// A controller for the tests of `simulator check`. It has caches, a finalizer and a webhook, and the bug that --bug names.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"log"
	"net/http"
	"slices"
	"time"
)

const (
	websites  = "/apis/example.com/v1/namespaces/default/websites"
	core      = "/api/v1/namespaces/default"
	finalizer = "example.com/config"
)

var (
	settings = flag.String("settings", "", "the folder with the settings")
	bug      = flag.String("bug", "", "the planted bug")
)

type controller struct {
	*api
	sites, pods *cache
	// created remembers ConfigMaps for the bug "cleanup-from-memory".
	created map[string]bool
}

func main() {
	flag.Parse()
	go serveWebhook()
	work := make(chan struct{}, 1)
	enqueue := func() {
		select {
		case work <- struct{}{}:
		default:
		}
	}
	c := controller{api: newAPI(), created: map[string]bool{}}
	onChange := func(event string) {
		if event != "LISTED" || *bug != "ignores-lists" {
			enqueue()
		}
	}
	// Like the periodic resync of an informer.
	go func() {
		for range time.Tick(7 * time.Second) {
			if *bug == "counts-cached-pods" {
				enqueue()
			}
		}
	}()
	c.sites, c.pods = follow(c.api, websites, onChange), follow(c.api, core+"/pods", onChange)
	for range work {
		for _, site := range c.sites.list() {
			if err := c.reconcile(site); err != nil {
				log.Print(err)
				if *bug == "panics" {
					panic(err)
				} else if *bug != "no-retry" {
					time.AfterFunc(5*time.Second, enqueue)
				}
			}
		}
	}
}

func serveWebhook() {
	review := func(w http.ResponseWriter, r *http.Request) {
		var review struct {
			Request struct {
				UID    string
				Object object
			}
		}
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		allowed := review.Request.Object.Spec.Title != ""
		response := fields{"uid": review.Request.UID, "allowed": allowed, "status": fields{"message": "a title is required"}}
		log.Print(json.NewEncoder(w).Encode(fields{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}))
	}
	log.Print(http.ListenAndServeTLS(":9443", "/tmp/serving-certs/tls.crt", "/tmp/serving-certs/tls.key", http.HandlerFunc(review)))
}

func isNotFound(err error) bool { return errors.Is(err, statusError(http.StatusNotFound)) }

func (c *controller) reconcile(site object) error {
	if *bug != "trusts-cache" {
		live, err := c.call(http.MethodGet, websites+"/"+site.Metadata.Name, nil)
		if isNotFound(err) {
			return nil
		} else if err != nil {
			return err
		}
		site = live
	}
	hasFinalizer := slices.Contains(site.Metadata.Finalizers, finalizer)
	if site.Metadata.DeletionTimestamp != "" {
		if !hasFinalizer {
			return nil
		}
		return c.finalize(site)
	}
	if !hasFinalizer {
		if err := c.setFinalizers(site, []string{finalizer}); err != nil {
			return err
		}
	}
	if err := c.keepConfigMap(site); err != nil {
		return err
	}
	return c.keepPods(site)
}

func (c *controller) setFinalizers(site object, finalizers []string) error {
	patch := fields{"metadata": fields{"finalizers": finalizers, "resourceVersion": site.Metadata.ResourceVersion}}
	_, err := c.call(http.MethodPatch, websites+"/"+site.Metadata.Name, patch)
	return err
}

func (c *controller) finalize(site object) error {
	if *bug == "finalizer-first" {
		if err := c.setFinalizers(site, nil); err != nil {
			return err
		}
	}
	if *bug != "cleanup-from-memory" || c.created[site.Metadata.Name] {
		if _, err := c.call(http.MethodDelete, core+"/configmaps/"+site.Metadata.Name, nil); err != nil && !isNotFound(err) {
			return err
		}
	}
	return c.setFinalizers(site, nil)
}

// keepConfigMap sets no owner, so that only the finalizer deletes the ConfigMap.
func (c *controller) keepConfigMap(site object) error {
	name, data := site.Metadata.Name, fields{"title": site.Spec.Title}
	live, err := c.call(http.MethodGet, core+"/configmaps/"+name, nil)
	if isNotFound(err) {
		c.created[name] = true
		_, err = c.call(http.MethodPost, core+"/configmaps", fields{"metadata": metadata{Name: name}, "data": data})
	} else if err == nil && live.Data["title"] != site.Spec.Title {
		_, err = c.call(http.MethodPatch, core+"/configmaps/"+name, fields{"data": data})
	}
	return err
}

func (c *controller) keepPods(site object) error {
	pods := c.pods.list()
	if *bug != "counts-cached-pods" {
		list, err := c.call(http.MethodGet, core+"/pods", nil)
		if err != nil {
			return err
		}
		pods = list.Items
	}
	pods = slices.DeleteFunc(pods, func(pod object) bool {
		return pod.Metadata.Labels["site"] != site.Metadata.UID || pod.Metadata.DeletionTimestamp != ""
	})
	owner := fields{"apiVersion": "example.com/v1", "kind": "Website", "name": site.Metadata.Name, "uid": site.Metadata.UID}
	labels := map[string]string{"site": site.Metadata.UID}
	// The order of the ports varies as that of a Go map does.
	var ports []fields
	for name, port := range map[string]int{"http": 80, "https": 443} {
		ports = append(ports, fields{"name": name, "containerPort": port})
	}
	pod := fields{
		"metadata": metadata{GenerateName: site.Metadata.Name + "-", Labels: labels, OwnerReferences: []fields{owner}},
		"spec":     fields{"containers": []fields{{"name": "web", "image": string(mustRead(*settings + "/image")), "ports": ports}}},
	}
	for count := len(pods); count < site.Spec.Replicas; count++ {
		if _, err := c.call(http.MethodPost, core+"/pods", pod); err != nil {
			return err
		}
	}
	for _, pod := range pods[min(len(pods), site.Spec.Replicas):] {
		if _, err := c.call(http.MethodDelete, core+"/pods/"+pod.Metadata.Name, nil); err != nil {
			return err
		}
	}
	// As with a rate limit, the events of these writes arrive before the next reconcile.
	time.Sleep(100 * time.Millisecond)
	return nil
}
