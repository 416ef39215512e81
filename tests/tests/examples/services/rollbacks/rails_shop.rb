# The shop of run.py, in Rails.

require "rails"
require "active_record/railtie"
require "action_controller/railtie"
require "puma"
require "puma/server"

class Shop < Rails::Application
  config.root = File.dirname(ENV["CHARGES"])
  config.eager_load = false
  config.hosts.clear
  config.logger = Logger.new($stderr)
  config.secret_key_base = "test"
  initializer("rollbacks") { require_relative "../../../../../docs/examples/rollbacks/rollbacks" }
end
Shop.initialize!

class Payment < ActiveRecord::Base
  after_commit { Payment.create!(name:, amount: 40_001) if name == "failing-hook" && amount == 1 }
end

class OtherPayment < ActiveRecord::Base
  self.table_name = "payments"
  establish_connection ENV["DATABASE_URL"]
end

class ApplicationController < ActionController::API
  around_action :other_middleware

  def create
    return charge unless name

    work
    raise ActionController::BadRequest if name == "validated" && !params[:amount].match?(/\A\d+\z/)

    Payment.connection.execute("SELECT 1; COMMIT") if name == "sql-commit"
    book(amount) if name != "after-commit" && amount > 9999
    head :created
  end

  private

  def name = params[:name]
  def amount = Integer(params[:amount])
  def book(amount = 1, model = Payment) = model.create!(name:, amount:)

  def charge
    book(amount)
    Rollbacks.cannot_roll_back
    File.write(ENV["CHARGES"], "#{amount}\n", mode: "a")
    raise "The provider's response is lost" if amount == 13

    head :created
  end

  def work
    case name
    when "savepoint" then Payment.transaction(requires_new: true) { book }
    when "other-connection" then book(1, OtherPayment)
    when "provider" then Net::HTTP.get(URI(ENV["PROVIDER_URL"] + name))
    when "declared" then Rollbacks.cannot_roll_back
    else book
    end
  end

  def other_middleware
    Payment.connection.execute("SELECT 'the user'")
    book if name == "earlier-transaction"
    yield
    amount
  ensure
    book if name == "write-after-rollback"
  end
end

class UnmarkedController < ApplicationController
  around_action { |_controller, action| Payment.transaction(&action) }
end

eval(ENV["SNIPPET"])

Shop.routes.draw do
  post "/payments", to: "payments#create"
  post "/pay/unmarked", to: "unmarked#create", name: "unmarked"
  post "/pay/:name", to: "payments#create"
end

server = Puma::Server.new(Rails.application)
server.add_tcp_listener("127.0.0.1", Integer(ENV["PORT"]))
server.run.join
