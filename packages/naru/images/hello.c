/*
 * The program of the image naru.dev/hello on container nodes: answers each request as packages/kubelet/src/hello/main.ts does on others.
 * It needs no library, so that the image is nothing but this.
 */
#include <arpa/inet.h>
#include <asm/unistd.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <time.h>

#define CLIENTS_MAX 1000
#define HEAD_MAX 8000
#define TEXT_MAX 12000
#define SIGTERM_BIT (1UL << 14)

#ifdef __x86_64__
__asm__(".globl _start\n_start: xor %ebp, %ebp\n mov %rsp, %rdi\n and $-16, %rsp\n call run\n");
static long call(long n, long a, long b, long c, long d, long e) {
  long result;
  register long r10 __asm__("r10") = d;
  register long r8 __asm__("r8") = e;
  register long r9 __asm__("r9") = 0;
  __asm__ volatile("syscall"
                   : "=a"(result)
                   : "a"(n), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                   : "rcx", "r11", "memory");
  return result;
}
#else
__asm__(".globl _start\n_start: mov x0, sp\n bl run\n");
static long call(long n, long a, long b, long c, long d, long e) {
  register long x8 __asm__("x8") = n;
  register long x0 __asm__("x0") = a;
  register long x1 __asm__("x1") = b;
  register long x2 __asm__("x2") = c;
  register long x3 __asm__("x3") = d;
  register long x4 __asm__("x4") = e;
  register long x5 __asm__("x5") = 0;
  __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
  return x0;
}
#endif

struct client {
  int length;
  char head[HEAD_MAX + 1];
};
static struct pollfd polled[CLIENTS_MAX + 2];
static struct client clients[CLIENTS_MAX + 2];
static int count;
static char **environment;
static int isStopping;

/* The compiler calls it. */
void *memset(void *to, int value, unsigned long length) {
  for (char *at = to; length > 0; length--) *(volatile char *)at++ = (char)value;
  return to;
}

void *memcpy(void *to, const void *from, unsigned long length) {
  for (unsigned long i = 0; i < length; i++) ((volatile char *)to)[i] = ((const char *)from)[i];
  return to;
}

static int lengthOf(const char *text) {
  int length = 0;
  while (text[length] != 0) length++;
  return length;
}

/* Whether `text` begins with `start`; letters of `text` may be capitals. */
static int begins(const char *text, const char *start) {
  for (; *start != 0; text++, start++)
    if (*text != *start && !(*text >= 'A' && *text <= 'Z' && *text + 32 == *start)) return 0;
  return 1;
}

static int contains(const char *text, const char *part) {
  for (; *text != 0; text++)
    if (begins(text, part)) return 1;
  return 0;
}

static const char *variable(const char *name, const char *otherwise) {
  int length = lengthOf(name);
  for (char **each = environment; *each != 0; each++) {
    int i = 0;
    while (i < length && (*each)[i] == name[i]) i++;
    if (i == length && (*each)[i] == '=') return *each + length + 1;
  }
  return otherwise;
}

static const char *podName(void) { return variable("POD_NAME", variable("HOSTNAME", "unknown")); }

static long numberOf(const char *text) {
  long value = 0;
  for (; *text >= '0' && *text <= '9'; text++) value = 10 * value + (*text - '0');
  return value;
}

static char *add(char *to, const char *text) {
  while (*text != 0) *to++ = *text++;
  *to = 0;
  return to;
}

static char *addNumber(char *to, long value) {
  if (value > 9) to = addNumber(to, value / 10);
  *to++ = (char)('0' + value % 10);
  *to = 0;
  return to;
}

static long nowMs(void) {
  struct timespec now;
  call(__NR_clock_gettime, CLOCK_MONOTONIC, (long)&now, 0, 0, 0);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void say(const char *text) { call(__NR_write, 1, (long)text, lengthOf(text), 0, 0); }

static void hangUp(int i) {
  call(__NR_close, polled[i].fd, 0, 0, 0, 0);
  count--;
  polled[i] = polled[count];
  clients[i] = clients[count];
}

/* Answers the request whose whole head is there. Returns whether the connection goes on. */
static int answer(int fd, char *head) {
  static char body[TEXT_MAX], text[TEXT_MAX + 500], line[HEAD_MAX + 2];
  int isPlain = begins(head, "get ") || begins(head, "head ");
  /* A body that is not read would be taken for the next request. */
  int goesOn = isPlain && !isStopping && !contains(head, "\r\nconnection: close") && !contains(head, " http/1.0\r\n");
  char *end = line;
  for (char *at = head; *at != '\r'; at++) *end++ = *at;
  *end = 0;
  char *to = body;
  if (contains(line, " /healthz "))
    add(body, "ok\n");
  else {
    to = add(add(add(to, "hello from "), podName()), "\nnode: ");
    to = add(add(add(to, variable("NODE_NAME", "unknown")), "\nversion: "), variable("VERSION", "unknown"));
    add(add(add(to, "\nrequest: "), line), "\n");
    add(end, "\n");
    say(line);
  }
  to = add(text, "HTTP/1.1 200 OK\r\ncontent-type: text/plain; charset=utf-8\r\ncontent-length: ");
  to = add(addNumber(to, lengthOf(body)), goesOn ? "\r\n\r\n" : "\r\nconnection: close\r\n\r\n");
  if (!begins(head, "head ")) to = add(to, body);
  return call(__NR_sendto, fd, (long)text, to - text, MSG_NOSIGNAL, 0) == to - text && goesOn;
}

/* Returns whether the connection goes on. */
static int take(int fd, struct client *from) {
  long got = call(__NR_read, fd, (long)(from->head + from->length), HEAD_MAX - from->length, 0, 0);
  if (got <= 0) return 0;
  from->length += (int)got;
  from->head[from->length] = 0;
  for (int i = 0; i + 3 < from->length; i++) {
    char *at = from->head + i;
    if (at[0] != '\r' || at[1] != '\n' || at[2] != '\r' || at[3] != '\n') continue;
    char next = at[4];
    at[4] = 0;
    if (!answer(fd, from->head)) return 0;
    at[4] = next;
    from->length -= i + 4;
    memcpy(from->head, at + 4, (unsigned long)from->length + 1);
    i = -1;
  }
  return from->length < HEAD_MAX;
}

__attribute__((noreturn)) static void leave(int status) {
  for (;;) call(__NR_exit_group, status, 0, 0, 0, 0);
}

/* Appends a line to the file, and prints the file. */
static void signLogbook(const char *path) {
  static char text[TEXT_MAX];
  const char *pod = podName();
  long fd = call(__NR_openat, AT_FDCWD, (long)path, O_RDWR | O_CREAT | O_APPEND, 0644, 0);
  if (call(__NR_write, fd, (long)pod, lengthOf(pod), 0, 0) < 0 || call(__NR_write, fd, (long)" was here\n", 10, 0, 0) < 0) {
    say("failed to write to $LOGBOOK\n");
    leave(1);
  }
  for (long at = 0, got; (got = call(__NR_pread64, fd, (long)text, TEXT_MAX, at, 0)) > 0; at += got)
    call(__NR_write, 1, (long)text, got, 0, 0);
  call(__NR_close, fd, 0, 0, 0, 0);
}

__attribute__((noreturn, used)) void run(long *stack) {
  environment = (char **)(stack + 1 + stack[0] + 1);
  const char *logbook = variable("LOGBOOK", "");
  if (*logbook != 0) signLogbook(logbook);
  unsigned long stops = SIGTERM_BIT;
  call(__NR_rt_sigprocmask, 0, (long)&stops, 0, sizeof stops, 0);
  polled[0].fd = (int)call(__NR_signalfd4, -1, (long)&stops, sizeof stops, 0, 0);
  /* One IPv6 socket serves both families. Without IPv6 in the kernel, the same bytes are IPv4's wildcard address. */
  struct sockaddr_in6 at = {.sin6_family = AF_INET6};
  polled[1].fd = (int)call(__NR_socket, AF_INET6, SOCK_STREAM, 0, 0, 0);
  if (polled[1].fd < 0) polled[1].fd = (int)call(__NR_socket, at.sin6_family = AF_INET, SOCK_STREAM, 0, 0, 0);
  long port = numberOf(variable("PORT", "8080"));
  at.sin6_port = (unsigned short)((port & 255) << 8 | port >> 8);
  int yes = 1, no = 0;
  call(__NR_setsockopt, polled[1].fd, IPPROTO_IPV6, IPV6_V6ONLY, (long)&no, sizeof no);
  call(__NR_setsockopt, polled[1].fd, SOL_SOCKET, SO_REUSEADDR, (long)&yes, sizeof yes);
  if (call(__NR_bind, polled[1].fd, (long)&at, sizeof at, 0, 0) < 0 || call(__NR_listen, polled[1].fd, 1000, 0, 0, 0) < 0) {
    say("failed to listen on the port\n");
    leave(1);
  }
  char line[100];
  add(addNumber(add(line, "listening on port "), port), "\n");
  say(line);
  count = 2;
  /* Proxies learn of a pod's end a moment after it: until then new connections still come. */
  long drainMs = numberOf(variable("DRAIN_MS", "1000")), endMs = 0;
  for (;;) {
    polled[0].events = polled[1].events = POLLIN;
    struct timespec wait = {.tv_nsec = 50000000};
    call(__NR_ppoll, (long)polled, count, isStopping ? (long)&wait : 0, 0, 0);
    if (isStopping && nowMs() >= endMs) leave(0);
    if (!isStopping && polled[0].revents != 0) {
      isStopping = 1;
      endMs = nowMs() + drainMs;
      polled[0].fd = -1;
    }
    for (int i = count - 1; i > 1; i--)
      if (polled[i].revents != 0 && !take(polled[i].fd, &clients[i])) hangUp(i);
    if (polled[1].revents == 0) continue;
    long fd = call(__NR_accept4, polled[1].fd, 0, 0, SOCK_NONBLOCK, 0);
    if (fd < 0) continue;
    polled[count].fd = (int)fd;
    polled[count].events = POLLIN;
    polled[count].revents = 0;
    clients[count].length = 0;
    if (++count == CLIENTS_MAX + 2) hangUp(2);
  }
}
