// Starts and stops the programs in KUBEBUILDER_ASSETS by the protocol of controller-runtime's envtest: the same --help probes,
// flags, files, health checks and signal. controller-runtime itself is in neither Debian nor conda-forge.
package envtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	certutil "k8s.io/client-go/util/cert"
)

// Longer than envtest's 20 seconds, for a busy machine.
const deadline = 2 * time.Minute

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func eventually(t *testing.T, what string, attempt func() error) {
	t.Helper()
	for end := time.Now().Add(deadline); ; time.Sleep(100 * time.Millisecond) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

type keyPair struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func (p keyPair) certPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.cert.Raw})
}

func (p keyPair) keyPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(p.key))})
}

// All of envtest's CAs have the same subject.
func newCA() keyPair {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	subject := certutil.Config{CommonName: "envtest-environment", Organization: []string{"envtest"}}
	return keyPair{must(certutil.NewSelfSignedCACert(subject, key)), key}
}

// Certificates are valid from this very second.
func (ca keyPair) issue(usage x509.ExtKeyUsage, name string, groups ...string) keyPair {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()),
		Subject:      pkix.Name{CommonName: name, Organization: groups},
		NotBefore:    time.Now(),
		NotAfter:     time.Now().Add(time.Hour),
		KeyUsage:     x509.KeyUsageKeyEncipherment | x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{usage},
	}
	if usage == x509.ExtKeyUsageServerAuth {
		template.DNSNames, template.IPAddresses = []string{name}, []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	return keyPair{must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, ca.cert, key.Public(), ca.key)))), key}
}

func freePort() int {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port
}

func asset(name string) string {
	return filepath.Join(os.Getenv("KUBEBUILDER_ASSETS"), name)
}

func hasFlag(program, flag string) bool {
	help := must(exec.Command(asset(program), "--help").CombinedOutput())
	return regexp.MustCompile(`(?m)^\s*--` + flag + `\b`).Match(help)
}

// run starts a program, waits until an anonymous GET of healthURL returns 200, and stops the program when the test ends.
func run(t *testing.T, program, healthURL string, args ...string) {
	var output strings.Builder
	cmd := exec.Command(asset(program), args...)
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check(cmd.Start())
	exited := make(chan struct{})
	go func() {
		cmd.Wait()
		close(exited)
	}()
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-exited:
		case <-time.After(deadline):
			t.Errorf("%s ignored SIGTERM", program)
		}
		if syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) == nil {
			t.Errorf("%s left a process in its group", program)
		}
		<-exited
		if t.Failed() {
			t.Logf("output of %s:\n%s", program, &output)
		}
	})
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	eventually(t, program+" is healthy", func() error {
		select {
		case <-exited:
			t.Fatalf("%s: %s", program, cmd.ProcessState)
		default:
		}
		response, err := client.Get(healthURL)
		if err != nil {
			return err
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("status %s", response.Status)
		}
		return nil
	})
}

type controlPlane struct {
	url                 string
	servingCA, clientCA keyPair
}

func writeFile(dir, name string, data []byte) string {
	path := filepath.Join(dir, name)
	check(os.WriteFile(path, data, 0o640))
	return path
}

func startControlPlane(t *testing.T, moreFlags ...string) controlPlane {
	etcdURL := fmt.Sprintf("http://127.0.0.1:%d", freePort())
	etcdFlags := []string{
		"--advertise-client-urls=" + etcdURL,
		"--data-dir=" + t.TempDir(),
		"--listen-client-urls=" + etcdURL,
		fmt.Sprintf("--listen-peer-urls=http://127.0.0.1:%d", freePort()),
	}
	if hasFlag("etcd", "unsafe-no-fsync") {
		etcdFlags = append(etcdFlags, "--unsafe-no-fsync=true")
	}
	run(t, "etcd", etcdURL+"/health", etcdFlags...)

	dir, port, signer := t.TempDir(), freePort(), newCA()
	plane := controlPlane{fmt.Sprintf("https://127.0.0.1:%d/", port), newCA(), newCA()}
	serving := plane.servingCA.issue(x509.ExtKeyUsageServerAuth, "localhost", "envtest")
	writeFile(dir, "apiserver.crt", serving.certPEM())
	writeFile(dir, "apiserver.key", serving.keyPEM())
	flags := []string{
		"--allow-privileged=true",
		"--authorization-mode=RBAC",
		"--bind-address=127.0.0.1",
		"--cert-dir=" + dir,
		"--client-ca-file=" + writeFile(dir, "client-cert-auth-ca.crt", plane.clientCA.certPEM()),
		"--disable-admission-plugins=ServiceAccount",
		"--etcd-servers=" + etcdURL,
		fmt.Sprintf("--secure-port=%d", port),
		"--service-account-issuer=" + plane.url,
		"--service-account-key-file=" + writeFile(dir, "sa-signer.crt", signer.certPEM()),
		"--service-account-signing-key-file=" + writeFile(dir, "sa-signer.key", signer.keyPEM()),
		"--service-cluster-ip-range=10.0.0.0/24",
	}
	if hasFlag("kube-apiserver", "insecure-port") {
		flags = append(flags, "--insecure-port=0")
	}
	run(t, "kube-apiserver", plane.url+"healthz", append(flags, moreFlags...)...)
	return plane
}

func (p controlPlane) addUser(name string, groups ...string) *rest.Config {
	pair := p.clientCA.issue(x509.ExtKeyUsageClientAuth, name, groups...)
	tlsConfig := rest.TLSClientConfig{CAData: p.servingCA.certPEM(), CertData: pair.certPEM(), KeyData: pair.keyPEM()}
	return &rest.Config{Host: p.url, TLSClientConfig: tlsConfig, QPS: 1000, Burst: 2000}
}

func kubectl(t *testing.T, user *rest.Config, args ...string) string {
	dir := t.TempDir()
	cmd := exec.Command(asset("kubectl"), append(args,
		"--kubeconfig="+writeFile(dir, "kubeconfig", nil),
		"--cache-dir="+dir,
		"--server="+user.Host,
		"--certificate-authority="+writeFile(dir, "ca.crt", user.CAData),
		"--client-certificate="+writeFile(dir, "user.crt", user.CertData),
		"--client-key="+writeFile(dir, "user.key", user.KeyData),
	)...)
	cmd.Stderr = os.Stderr
	return string(must(cmd.Output()))
}
