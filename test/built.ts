// A test file of the suites "unit", "slow" and "sim" imports this first if it needs something in
// dist/: the built command, the package by its name, or the descriptors of the .proto files.
import { build } from "./build.ts";

build();
