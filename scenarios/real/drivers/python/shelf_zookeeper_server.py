"""Starts the ZooKeeper of the package on the machine's Java. The arguments are those of `QuorumPeerMain`."""

import os
import sys
from pathlib import Path

JARS = Path(os.environ["SHELF"]) / "usr/share/java"
NETTY = [f"netty-{part}" for part in ["handler", "common", "buffer", "transport", "codec"]]
# Debian's manifests name the host's jars, which Java searches right after the jar that names them (JAR File
# Specification, "Class-Path Attribute"). So each jar follows those that it needs.
LIBRARIES = ["slf4j-api", "slf4j-simple", "metrics-core", "snappy-java", "commons-io", *NETTY]
NAMES = [*LIBRARIES, "zookeeper-jute", "zookeeper"]
# These flags spare threads, compiling and system calls.
FLAGS = ["-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:TieredStopAtLevel=1", "-Xmx256m"]
FLAGS += ["-XX:CompileThresholdScaling=10", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"]
FLAGS += ["-Dzookeeper.jmx.log4j.disable=true", "-Dorg.slf4j.simpleLogger.showThreadName=false"]

path = ":".join(str(JARS / f"{name}.jar") for name in NAMES)
os.execvp("java", ["java", *FLAGS, "-cp", path, "org.apache.zookeeper.server.quorum.QuorumPeerMain", *sys.argv[1:]])
