// A NestJS microservice that copies the events of one topic to another: node nest_copier.js BOOTSTRAP INPUT OUTPUT
'use strict'

require('reflect-metadata')
const { Controller, Module } = require('@nestjs/common')
const { NestFactory } = require('@nestjs/core')
const { ClientKafka, EventPattern, Transport } = require('@nestjs/microservices')
const { lastValueFrom } = require('rxjs')

const [bootstrap, input, output] = process.argv.slice(2)
// The default of one second for a connection is too short for a busy machine.
const client = { brokers: bootstrap.split(','), connectionTimeout: 10000 }
const producer = new ClientKafka({ client, producerOnlyMode: true })

class Copier {
  copy(value) {
    return lastValueFrom(producer.emit(output, String(value)))
  }
}
// Plain JavaScript has no syntax for decorators.
EventPattern(input)(Copier.prototype, 'copy', Object.getOwnPropertyDescriptor(Copier.prototype, 'copy'))
Controller()(Copier)

class Application {}
Module({ controllers: [Copier] })(Application)

const options = { client, consumer: { groupId: input }, subscribe: { fromBeginning: true } }
NestFactory.createMicroservice(Application, { transport: Transport.KAFKA, options }).then(service => service.listen())
