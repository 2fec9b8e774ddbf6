// A preload that adds two offsets to the clocks of a process: one to the wall clock, and one to the
// monotonic clocks. They are nanoseconds in the file that SHIFTED_CLOCK names; clock.ts writes it.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <threads.h>
#include <time.h>
#include <unistd.h>

constexpr int64_t SECOND = 1'000'000'000;
// Later deadlines mean "never", and would overflow as nanoseconds.
constexpr int64_t NEVER_SECONDS = 8'000'000'000;
// Declares `real` as the C library's function of that name.
#define REAL(name)           \
  static typeof(name) *real; \
  if (!real) real = dlsym(RTLD_NEXT, #name)

typedef struct { int64_t wall, monotonic; } Offsets;
static const Offsets none;
static const volatile Offsets *offsets = &none;

[[gnu::constructor]] static void map_offsets() {
  const char *name = getenv("SHIFTED_CLOCK");
  int file = name ? open(name, O_RDONLY) : -1;
  if (file < 0) return;
  offsets = mmap(nullptr, sizeof(Offsets), PROT_READ, MAP_SHARED, file, 0);
  close(file);
}

static int64_t offset_of(clockid_t id) {
  switch (id) {
    case CLOCK_REALTIME: case CLOCK_REALTIME_COARSE: return offsets->wall;
    case CLOCK_MONOTONIC: case CLOCK_MONOTONIC_COARSE: case CLOCK_MONOTONIC_RAW: return offsets->monotonic;
    default: return 0;
  }
}

static struct timespec plus(struct timespec t, int64_t ns) {
  if (t.tv_sec > NEVER_SECONDS) return t;
  ns += t.tv_sec * SECOND + t.tv_nsec;
  return ns < 0 ? (struct timespec){0, 0} : (struct timespec){ns / SECOND, ns % SECOND};
}

int clock_gettime(clockid_t id, struct timespec *t) {
  REAL(clock_gettime);
  int result = real(id, t);
  if (result == 0) *t = plus(*t, offset_of(id));
  return result;
}

int timespec_get(struct timespec *t, int base) {
  return clock_gettime(CLOCK_REALTIME, t) == 0 ? base : 0;
}

int gettimeofday(struct timeval *v, void *zone) {
  struct timespec t;
  clock_gettime(CLOCK_REALTIME, &t);
  *v = (struct timeval){t.tv_sec, t.tv_nsec / 1000};
  return 0;
}

time_t time(time_t *out) {
  struct timespec t;
  clock_gettime(CLOCK_REALTIME, &t);
  return out ? (*out = t.tv_sec) : t.tv_sec;
}

// The kernel knows only the real clocks, so the functions below move their deadlines back.

// A condition does not reveal its clock. But no machine has been up since 2001.
int pthread_cond_timedwait(pthread_cond_t *c, pthread_mutex_t *m, const struct timespec *at) {
  REAL(pthread_cond_timedwait);
  struct timespec t = plus(*at, -offset_of(at->tv_sec > 1000000000 ? CLOCK_REALTIME : CLOCK_MONOTONIC));
  return real(c, m, &t);
}

int pthread_cond_clockwait(pthread_cond_t *c, pthread_mutex_t *m, clockid_t id, const struct timespec *at) {
  REAL(pthread_cond_clockwait);
  struct timespec t = plus(*at, -offset_of(id));
  return real(c, m, id, &t);
}

int cnd_timedwait(cnd_t *c, mtx_t *m, const struct timespec *at) {
  REAL(cnd_timedwait);
  struct timespec t = plus(*at, -offsets->wall);
  return real(c, m, &t);
}

int sem_timedwait(sem_t *s, const struct timespec *at) {
  REAL(sem_timedwait);
  struct timespec t = plus(*at, -offsets->wall);
  return real(s, &t);
}

int sem_clockwait(sem_t *s, clockid_t id, const struct timespec *at) {
  REAL(sem_clockwait);
  struct timespec t = plus(*at, -offset_of(id));
  return real(s, id, &t);
}
