// mmap-io's own source, registered so that worker threads can load it too.
#include <nan.h>
#undef NODE_MODULE
#define NODE_MODULE NAN_MODULE_WORKER_ENABLED
#include <mmap-io.cc>
