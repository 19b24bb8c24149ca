// Command client-load measures what etcd's Go client notices of planned work. It sends writes and linearizable reads
// until it is interrupted, prints each slow or failed request, and then checks that no acknowledged write was lost.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

var (
	endpoints  = flag.String("endpoints", "", "client URLs, separated by commas")
	certs      = flag.String("certs", "", "directory with ca.crt, tls.crt and tls.key")
	serverName = flag.String("server-name", "", "name to expect in the server certificate")
	user       = flag.String("user", "", "login as NAME:PASSWORD")
	clients    = flag.Int("clients", 4, "number of clients, each with its own connection")
	rate       = flag.Int("rate", 100, "requests per second, summed over all clients")
	timeout    = flag.Duration("timeout", 5*time.Second, "deadline of one request")
	slow       = flag.Duration("slow", 300*time.Millisecond, "print requests that take longer")
)

type result struct {
	requests, failed, slow int
	// The longest request that succeeded.
	longest      time.Duration
	acknowledged []string
}

// newDialer returns the manual's dialer, which falls back to the last address if DNS fails.
func newDialer() func(context.Context, string) (net.Conn, error) {
	var resolved sync.Map
	dialer := net.Dialer{Timeout: 2 * time.Second}
	return func(ctx context.Context, name string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, "tcp", name)
		if err == nil {
			resolved.Store(name, conn.RemoteAddr().String())
		} else if address, ok := resolved.Load(name); ok {
			return dialer.DialContext(ctx, "tcp", address.(string))
		}
		return conn, err
	}
}

func connect() *clientv3.Client {
	config := clientv3.Config{Endpoints: strings.Split(*endpoints, ","), DialTimeout: *timeout, Logger: zap.NewNop()}
	// The keepalive that the manual asks for.
	config.DialKeepAliveTime, config.DialKeepAliveTimeout = 10*time.Second, 3*time.Second
	config.DialOptions = []grpc.DialOption{grpc.WithContextDialer(newDialer())}
	config.Username, config.Password, _ = strings.Cut(*user, ":")
	if *certs != "" {
		files := transport.TLSInfo{
			TrustedCAFile: *certs + "/ca.crt", CertFile: *certs + "/tls.crt", KeyFile: *certs + "/tls.key",
		}
		var err error
		if config.TLS, err = files.ClientConfig(); err != nil {
			log.Fatalf("failed to load the certificates: %v", err)
		}
	}
	if *serverName != "" {
		// gRPC verifies the certificate against the authority, which etcd's client takes from the endpoint.
		config.DialOptions = append(config.DialOptions, grpc.WithAuthority(*serverName))
	}
	client, err := clientv3.New(config)
	if err != nil {
		log.Fatalf("failed to connect to %s: %v", *endpoints, err)
	}
	return client
}

// checkConnection sends one request. The client connects lazily, so a wrong setting would otherwise spoil a whole run.
func checkConnection() {
	client := connect()
	defer client.Close()
	deadline, cancel := context.WithTimeout(context.Background(), *timeout)
	defer cancel()
	if _, err := client.Get(deadline, "client-load"); err != nil {
		log.Fatalf("failed to read from %s: %v; check -endpoints, -certs and -server-name", *endpoints, err)
	}
}

// sendRequests alternates between writing a new key and reading it, one request at a time.
func sendRequests(stop context.Context, prefix string) (total result) {
	client := connect()
	defer client.Close()
	ticks := time.NewTicker(time.Second * time.Duration(*clients) / time.Duration(*rate))
	defer ticks.Stop()
	for ; stop.Err() == nil; <-ticks.C {
		key := fmt.Sprintf("%s%d", prefix, total.requests/2)
		kind, request := "read", clientv3.OpGet(key)
		if total.requests%2 == 0 {
			kind, request = "write", clientv3.OpPut(key, key)
		}
		deadline, cancel := context.WithTimeout(context.Background(), *timeout)
		began := time.Now()
		_, err := client.Do(deadline, request)
		took := time.Since(began)
		cancel()
		total.requests++
		if err != nil {
			total.failed++
			log.Printf("%s failed after %.2f s: %v", kind, took.Seconds(), err)
			continue
		}
		total.longest = max(total.longest, took)
		if took > *slow {
			total.slow++
			log.Printf("%s took %.2f s", kind, took.Seconds())
		}
		if request.IsPut() {
			total.acknowledged = append(total.acknowledged, key)
		}
	}
	return total
}

func countLostWrites(prefix string, acknowledged []string) (lost int) {
	client := connect()
	defer client.Close()
	deadline, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	found, err := client.Get(deadline, prefix, clientv3.WithPrefix())
	if err != nil {
		log.Fatalf("failed to read the writes back: %v", err)
	}
	stored := map[string]string{}
	for _, pair := range found.Kvs {
		stored[string(pair.Key)] = string(pair.Value)
	}
	for _, key := range acknowledged {
		if stored[key] != key {
			lost++
		}
	}
	return lost
}

func main() {
	flag.Parse()
	log.SetFlags(log.Ltime | log.Lmicroseconds | log.LUTC)
	if *endpoints == "" || *clients < 1 || *rate < 1 {
		log.Fatal("set -endpoints; -clients and -rate must be at least 1")
	}
	checkConnection()
	stop, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	prefix := fmt.Sprintf("client-load/%d/", time.Now().UnixNano())
	results := make([]result, *clients)
	var running sync.WaitGroup
	for index := range results {
		running.Go(func() { results[index] = sendRequests(stop, fmt.Sprintf("%s%d/", prefix, index)) })
	}
	running.Wait()
	var total result
	for _, one := range results {
		total.requests += one.requests
		total.failed += one.failed
		total.slow += one.slow
		total.longest = max(total.longest, one.longest)
		total.acknowledged = append(total.acknowledged, one.acknowledged...)
	}
	lost := countLostWrites(prefix, total.acknowledged)
	fmt.Printf("%d requests, %d failed, %d slow, longest success %.2f s; %d of %d acknowledged writes lost\n",
		total.requests, total.failed, total.slow, total.longest.Seconds(), lost, len(total.acknowledged))
	if lost > 0 || len(total.acknowledged) == 0 {
		os.Exit(1)
	}
}
