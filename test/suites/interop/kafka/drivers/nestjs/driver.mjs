// A NestJS microservice and its client. For each number of the input, the client asks for its double
// and emits an event. The first event fails once, so that Nest delivers it again.

import "reflect-metadata";
import { createInterface } from "node:readline";
import { Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import {
  ClientKafka,
  EventPattern,
  KafkaRetriableException,
  MessagePattern,
  Transport,
} from "@nestjs/microservices";
import { lastValueFrom } from "rxjs";

const client = { brokers: process.argv[2].split(","), connectionTimeout: 30_000, logLevel: 0 };
let hasFailed = false;

class Numbers {
  double({ number }) {
    return { double: 2 * number };
  }

  note({ number }) {
    if (!hasFailed) {
      hasFailed = true;
      throw new KafkaRetriableException("once");
    }
    console.log(`event ${number}`);
  }
}
class Service {}

// JavaScript has no syntax for Nest's decorators.
const decorate = (decorator, name) =>
  decorator(Numbers.prototype, name, Object.getOwnPropertyDescriptor(Numbers.prototype, name));
decorate(MessagePattern("double"), "double");
decorate(EventPattern("noted"), "note");
Controller()(Numbers);
Module({ controllers: [Numbers] })(Service);

const optionsOf = (groupId) => ({
  client,
  consumer: { groupId },
  subscribe: { fromBeginning: true },
});
const service = await NestFactory.createMicroservice(Service, {
  transport: Transport.KAFKA,
  options: optionsOf("service"),
  logger: false,
});
await service.listen();

const caller = new ClientKafka(optionsOf("caller"));
caller.subscribeToResponseOf("double");
await caller.connect();
for await (const line of createInterface({ input: process.stdin })) {
  const message = { value: { number: Number(line) } };
  const { double } = await lastValueFrom(caller.send("double", message));
  console.log(`reply ${double}`);
  await lastValueFrom(caller.emit("noted", message));
}
