// Loaded into each agent. On loopback every connection would come from 127.0.0.1, and no packet
// filter could tell who has dialled.
const net = require("node:net");

const { connect } = net;
net.connect = (to, ...rest) =>
  connect(to?.port ? { ...to, localAddress: process.env.CHAOS_HOST } : to, ...rest);
require("node:module").syncBuiltinESMExports();
